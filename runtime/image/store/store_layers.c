/*
 * The layers of the image store. See store_impl.h.
 *
 * Each layer is unpacked once, pinned while it is in use, and garbage-collected when nothing refers
 * to it.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "runtime/image/store/store_impl.h"

void store_layer_name(int64_t layer, char ret[LAYER_NAME_MAX])
{
	snprintf(ret, LAYER_NAME_MAX, "%lld", (long long)layer);
}

int store_lowers(struct image_store *store, int64_t layer, struct strs *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc;

	if (layer == LAYER_EMPTY)
		return 0;
	/* A layer always has a higher number than its parent. */
	rc = db_query(store->db, &st, e,
		      "WITH RECURSIVE chain (n) AS (SELECT ?1 UNION ALL"
		      " SELECT parent FROM layers JOIN chain USING (n) WHERE parent IS NOT NULL)"
		      " SELECT n FROM chain ORDER BY n DESC",
		      DB_INT(layer));
	for (; rc == DB_ROW; rc = db_step(st, e)) {
		auto_free char *path = xasprintf("%s/" DIR_LAYERS "/%lld/diff", store->root,
						 (long long)db_int(st, 0));

		strs_add(ret, path);
	}
	return rc;
}

/* Waiters poll at this interval, because image_store_wake() may come just before they wait. */
#define WAKE_MISSED_S 1

static void strs_take(struct strs *s, const char *text)
{
	for (size_t i = 0; i < s->n; i++) {
		if (strcmp(s->v[i], text) != 0)
			continue;
		free(s->v[i]);
		s->v[i] = s->v[--s->n];
		return;
	}
}

static void busy_add(struct image_store *store, const struct layer_needed *needed)
{
	strs_add(&store->busy, needed->chain_id);
	if (needed->blob->arrival)
		strs_add(&store->arriving, needed->chain_id);
}

void layer_release(struct image_store *store, const struct layer_needed *needed)
{
	auto_store_lock *held = store_lock(store);

	strs_take(&held->busy, needed->chain_id);
	if (needed->blob->arrival)
		strs_take(&held->arriving, needed->chain_id);
	(void)pthread_cond_broadcast(&held->unpacked);
}

/* Does not take the lock, which may be held during a slow commit. See WAKE_MISSED_S. */
void image_store_wake(struct image_store *store)
{
	(void)pthread_cond_broadcast(&store->unpacked);
}

/*
 * Waits while another thread unpacks the same layer. A caller with a complete blob does not wait
 * for a thread that is still downloading.
 */
static int busy_wait(struct image_store *store, const struct layer_needed *needed, struct err *e)
{
	const struct blob_arrival *arrival = needed->blob->arrival;
	struct timespec until;

	while (strs_has(&store->busy, needed->chain_id) &&
	       (arrival || !strs_has(&store->arriving, needed->chain_id))) {
		if (arrival && arrival->is_over(arrival->arg))
			return err_set(e, -ECANCELED, "the operation was cancelled");
		(void)clock_gettime(CLOCK_REALTIME, &until);
		until.tv_sec += WAKE_MISSED_S;
		(void)pthread_cond_timedwait(&store->unpacked, &store->lock, &until);
	}
	return 0;
}

static void layer_pin(struct image_store *store, int64_t layer)
{
	*LIST_ADD(&store->pins) = layer;
}

void layer_unpin(struct image_store *store, int64_t layer)
{
	auto_store_lock *held = store_lock(store);

	for (size_t i = 0; i < held->pins.n; i++) {
		if (held->pins.v[i] != layer)
			continue;
		held->pins.v[i] = held->pins.v[--held->pins.n];
		break;
	}
}

/* Finds a layer's number, or 0 if it has no row. Sets `*ret_missing` if its files are lost. */
static int layer_known(struct image_store *store, const char *chain_id, int64_t *ret,
		       bool *ret_missing, struct err *e)
{
	auto_stmt *st = NULL;
	char path[LAYER_NAME_MAX + 8];
	struct stat stat;
	int rc = db_prepare(store->db, "SELECT n FROM layers WHERE chain = ?1", &st, e);

	*ret = 0;
	if (rc < 0)
		return rc;
	db_bind_text(st, 1, chain_id);
	rc = db_step(st, e);
	if (rc != DB_ROW)
		return rc;
	*ret = db_int(st, 0);
	snprintf(path, sizeof path, "%lld/diff", (long long)*ret);
	*ret_missing = fstatat(store->layers_fd, path, &stat, AT_SYMLINK_NOFOLLOW) < 0;
	if (*ret_missing && errno != ENOENT && errno != ENOTDIR)
		return err_sys(e, "cannot stat layer %s", chain_id);
	return 0;
}

static int layer_insert(struct image_store *store, const struct layer_needed *needed, int64_t size,
			int64_t *ret, struct err *e)
{
	int rc = db_write(store->db, e,
			  "INSERT INTO layers (n, chain, parent, diff, size) VALUES (1 + max(?5,"
			  " coalesce((SELECT seq FROM sqlite_sequence WHERE name = 'layers'), 0)),"
			  " ?1, nullif(?2, 0), ?3, ?4)",
			  DB_TEXT(needed->chain_id), DB_INT(needed->parent),
			  DB_TEXT(needed->diff_id), DB_INT(size), DB_INT(store->last_layer));

	if (rc < 0)
		return rc;
	*ret = db_last_id(store->db);
	store_layer_number_used(store, *ret);
	return 0;
}

int layer_blob_record(struct image_store *store, int64_t layer, struct err *e)
{
	auto_free char *path = xasprintf("%lld/blob", (long long)layer);
	auto_stmt *st = NULL;
	struct stat blob;
	int rc = db_prepare(store->db,
			    "INSERT OR REPLACE INTO layer_blobs (n, blob_size) VALUES (?1, ?2)",
			    &st, e);

	if (rc < 0)
		return rc;
	if (fstatat(store->layers_fd, path, &blob, AT_SYMLINK_NOFOLLOW) < 0)
		blob.st_size = 0;
	db_bind_int(st, 1, layer);
	db_bind_int(st, 2, blob.st_size);
	return db_run(st, e);
}

/* Inserts the layer's row and renames its directory into place, or does neither. */
static int layer_publish(struct image_store *store, const struct layer_needed *needed, int64_t size,
			 int64_t *ret, struct err *e)
{
	char name[LAYER_NAME_MAX];
	auto_tx tx = {0};
	int rc = db_begin(store->db, &tx, e);

	if (rc == 0 && *ret == 0)
		rc = layer_insert(store, needed, size, ret, e);
	if (rc < 0)
		return rc;
	store_layer_name(*ret, name);
	rc = trash_move(store, store->layers_fd, name, NULL, e); /* a remnant without diff/ */
	if (rc < 0)
		return rc;
	if (renameat(needed->work_dir, needed->work, store->layers_fd, name) < 0)
		return err_sys(e, "cannot move layer %s into place", needed->diff_id);
	rc = layer_blob_record(store, *ret, e);
	if (rc == 0)
		rc = db_commit(&tx, e);
	if (rc < 0)
		(void)renameat(store->layers_fd, name, needed->work_dir, needed->work);
	return rc;
}

/* Publishes and pins the unpacked layer. If another thread was faster, uses its copy instead. */
static int layer_settle(struct image_store *store, const struct layer_needed *needed, int64_t size,
			int64_t *ret, struct err *e)
{
	bool missing = false;
	int rc = layer_known(store, needed->chain_id, ret, &missing, e);

	if (rc == 0 && (*ret == 0 || missing))
		rc = layer_publish(store, needed, size, ret, e);
	if (rc == 0)
		layer_pin(store, *ret);
	return rc;
}

int layer_reserve(struct image_store *store, const struct layer_needed *needed, int64_t *ret,
		  struct err *e)
{
	auto_store_lock *held = store_lock(store);
	bool missing = false;
	int rc = busy_wait(held, needed, e);

	if (rc == 0)
		rc = layer_known(held, needed->chain_id, ret, &missing, e);
	if (rc < 0)
		return rc;
	if (*ret == 0 || missing) {
		busy_add(held, needed);
		return 1;
	}
	layer_pin(held, *ret);
	return 0;
}

int layer_find(struct image_store *store, const char *chain_id, int64_t *ret, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	bool missing = false;
	int rc = layer_known(held, chain_id, ret, &missing, e);

	if (rc < 0)
		return rc;
	if (*ret == 0 || missing)
		return 0;
	layer_pin(held, *ret);
	return 1;
}

int layer_add(struct image_store *store, const struct layer_needed *needed, int64_t size,
	      int64_t *ret, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	bool missing = false;
	int rc = layer_known(held, needed->chain_id, ret, &missing, e);

	/* This replaces lost files that existing images will use at once, so sync it first. */
	if (rc == 0 && missing) {
		store_unlock_at(&held);
		if (syncfs(store->layers_fd) < 0)
			rc = err_sys(e, "cannot sync layer %s to disk", needed->diff_id);
		store_lock(held);
	}
	if (rc == 0 && *ret == 0)
		rc = db_check_space(held->db, 0, e);
	return rc < 0 ? rc : layer_settle(held, needed, size, ret, e);
}

static bool layer_is_among(const int64_t *layers, size_t n, int64_t layer)
{
	for (size_t i = 0; i < n; i++)
		if (layers[i] == layer)
			return true;
	return false;
}

static int layers_collect(struct image_store *store, bool mark, struct layer_numbers *ret_collected,
			  struct strs *ret_chains, struct err *e)
{
	LIST_OF(int64_t) below = {0}; /* ancestors of pinned layers */
	auto_stmt *st = NULL;
	int rc = db_prepare(store->db,
			    "WITH RECURSIVE live (n) AS ("
			    " SELECT layer FROM images WHERE layer IS NOT NULL"
			    " UNION SELECT layer FROM snapshots WHERE layer IS NOT NULL"
			    " UNION SELECT layer FROM name_platforms WHERE layer IS NOT NULL"
			    " UNION SELECT parent FROM layers JOIN live USING (n)"
			    "  WHERE parent IS NOT NULL)"
			    " SELECT n, chain, parent FROM layers"
			    " WHERE n NOT IN (SELECT n FROM live) ORDER BY n DESC",
			    &st, e);

	if (rc < 0)
		return rc;
	while ((rc = db_step(st, e)) == DB_ROW) {
		int64_t n = db_int(st, 0);

		/* Mark pinned layers too, because pins do not survive a crash. */
		if (mark)
			store_layer_mark_disposable(store, n);
		if (layer_is_among(store->pins.v, store->pins.n, n) ||
		    layer_is_among(below.v, below.n, n)) {
			*LIST_ADD(&below) = db_int(st, 2);
			continue;
		}
		*LIST_ADD(&ret_collected->n) = n;
		if (ret_chains)
			strs_add(ret_chains, db_text(st, 1));
	}
	free(below.v);
	for (size_t i = 0; rc == 0 && i < ret_collected->n.n; i++)
		rc = db_write(store->db, e, "DELETE FROM layers WHERE n = ?1",
			      DB_INT(ret_collected->n.v[i]));
	if (rc == 0)
		rc = db_exec(store->db,
			     "DELETE FROM content WHERE digest NOT IN (SELECT id FROM images"
			     " UNION SELECT manifest FROM images WHERE manifest IS NOT NULL"
			     " UNION SELECT substr(ref, instr(ref, '@') + 1) FROM names"
			     " WHERE by_digest)",
			     e);
	return rc;
}

int store_layers_collect(struct image_store *store, struct layer_numbers *ret_collected,
			 struct strs *ret_chains, struct err *e)
{
	int rc = db_exec(store->db, "DELETE FROM name_platforms WHERE ref IS NULL", e);

	return rc < 0 ? rc : layers_collect(store, true, ret_collected, ret_chains, e);
}

int store_snapshot_delete(struct image_store *store, const char *container, struct err *e)
{
	int rc = store_task_images_used(store, container, e);

	if (rc < 0)
		return rc;
	return db_write(store->db, e, "DELETE FROM snapshots WHERE " SNAPSHOTS_OF_CONTAINER,
			DB_TEXT(container));
}

int store_layers_forget_unused(struct image_store *store, struct err *e)
{
	struct layer_numbers collected = {0};
	int rc = layers_collect(store, false, &collected, NULL, e);

	free(collected.n.v);
	return rc;
}

int store_layers_discard(struct image_store *store, const struct layer_numbers *collected,
			 struct strs *trash, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < collected->n.n; i++) {
		char name[LAYER_NAME_MAX];

		store_layer_name(collected->n.v[i], name);
		rc = trash_move(store, store->layers_fd, name, trash, e);
	}
	return rc;
}
