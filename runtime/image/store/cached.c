/*
 * Layers that the build cache owns. See cached.h.
 *
 * A kept layer has a row in the table of snapshots, with the key "cache/NUMBER" and no image. So
 * the schema is that of releases without a builder. They take such a row for the remnant of a
 * container, and delete it together with the layer.
 */
#include "runtime/image/store/cached.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/id.h"
#include "runtime/image/store/store_impl.h"

static void column_digest(struct db_stmt *st, int column, char ret[DIGEST_TEXT_LEN + 1])
{
	(void)snprintf(ret, DIGEST_TEXT_LEN + 1, "%s", str_or_empty(db_text(st, column)));
}

/* Fills in `layer` from its number. Leaves it unchanged for the empty layer. */
static int layer_describe(struct image_store *store, struct cached_layer *layer, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_query(store->db, &st, e,
			  "SELECT l.size, l.chain, p.chain, l.diff, b.blob_size"
			  " FROM layers l LEFT JOIN layer_blobs b ON b.n = l.n"
			  " LEFT JOIN layers p ON p.n = l.parent WHERE l.n = ?1",
			  DB_INT(layer->number));

	if (rc != DB_ROW)
		return rc;
	layer->size = db_int(st, 0);
	layer->blob_size = db_int(st, 4);
	column_digest(st, 1, layer->chain);
	column_digest(st, 2, layer->parent);
	column_digest(st, 3, layer->diff_id);
	return 0;
}

int cached_image_chain(struct image_store *store, const char *id, char ret[DIGEST_TEXT_LEN + 1],
		       struct err *e)
{
	auto_store_lock *held = store_lock(store);
	struct cached_layer top = {0};
	int rc = store_image_layer(held, id, &top.number, e);

	if (rc == 0)
		rc = layer_describe(held, &top, e);
	if (rc == 0)
		(void)snprintf(ret, DIGEST_TEXT_LEN + 1, "%s", top.chain);
	return rc;
}

int cached_layer_pin(struct image_store *store, const char *chain, struct cached_layer *ret,
		     struct err *e)
{
	int rc = layer_find(store, chain, &ret->number, e);

	if (rc <= 0)
		return rc;
	rc = layer_describe(store_lock(store), ret, e);
	store_unlock_at(&store);
	if (rc < 0)
		layer_unpin(store, ret->number);
	return rc < 0 ? rc : 1;
}

int cached_layer_add(struct image_store *store, const char *dir, int64_t parent,
		     struct cached_layer *layer, struct err *e)
{
	auto_close int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	const struct layer_needed needed = {.chain_id = layer->chain,
					    .diff_id = layer->diff_id,
					    .parent = parent,
					    .work_dir = AT_FDCWD,
					    .work = dir};
	int rc = fd < 0 ? -errno : layer_dir_mark_disposable(fd);

	if (rc < 0 && rc != -EEXIST)
		return err_code(e, rc, "cannot create a file in the layer's directory");
	return layer_add(store, &needed, layer->size, &layer->number, e);
}

void cached_layer_unpin(struct image_store *store, int64_t number)
{
	layer_unpin(store, number);
}

char *cached_layer_path(const struct image_store *store, int64_t number)
{
	return xasprintf("%s/" DIR_LAYERS "/%lld/diff", store->root, (long long)number);
}

static int run_for_each(struct image_store *store, const char *sql,
			const struct cached_numbers *layers, struct err *e)
{
	LIST_EACH (number, &layers->list) {
		int rc = db_write(store->db, e, sql, DB_INT(*number));

		if (rc < 0)
			return rc;
	}
	return 0;
}

int cached_layers_keep(struct image_store *store, const struct cached_numbers *layers,
		       struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_tx tx = {0};
	int rc = db_check_space(held->db, 0, e);

	if (rc == 0)
		rc = db_begin(held->db, &tx, e);
	if (rc == 0)
		rc = run_for_each(held,
				  "INSERT OR IGNORE INTO snapshots (container, image, layer)"
				  " VALUES ('cache/' || ?1, " CACHE_IMAGE ", ?1)",
				  layers, e);
	return rc < 0 ? rc : db_commit(&tx, e);
}

int cached_layers_drop(struct image_store *store, const struct cached_numbers *layers,
		       struct strs *trash, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	struct layer_numbers collected = {0};
	auto_tx tx = {0};
	int rc = db_begin(held->db, &tx, e);

	if (rc == 0)
		rc = run_for_each(held, "DELETE FROM snapshots WHERE container = 'cache/' || ?1",
				  layers, e);
	if (rc == 0)
		rc = store_layers_collect(held, &collected, NULL, e);
	if (rc == 0)
		rc = db_commit(&tx, e);
	if (rc == 0)
		rc = store_layers_discard(held, &collected, trash, e);
	free(collected.n.v);
	return rc;
}

static int select_numbers(struct image_store *store, const char *sql, struct cached_numbers *ret,
			  struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_stmt *st = NULL;
	int rc = db_prepare(held->db, sql, &st, e);

	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW)
		*LIST_ADD(&ret->list) = db_int(st, 0);
	return rc;
}

int cached_layers_kept(struct image_store *store, struct cached_numbers *ret, struct err *e)
{
	return select_numbers(
		store, "SELECT layer FROM snapshots WHERE image = " CACHE_IMAGE " ORDER BY layer",
		ret, e);
}

int cached_layers_shared(struct image_store *store, struct cached_numbers *ret, struct err *e)
{
	return select_numbers(store, WITH_USED_LAYERS " SELECT n FROM used ORDER BY n", ret, e);
}

void cached_watch_removals(struct image_store *store, void (*removed)(void *arg, const char *name),
			   void *arg)
{
	pthread_mutex_lock(&store->watch_lock);
	store->on_removal = removed;
	store->on_removal_arg = arg;
	pthread_mutex_unlock(&store->watch_lock);
}

void store_notify_removal(struct image_store *store, const char *name)
{
	pthread_mutex_lock(&store->watch_lock);
	if (store->on_removal)
		store->on_removal(store->on_removal_arg, name);
	pthread_mutex_unlock(&store->watch_lock);
}

static int number_compare(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

void cached_numbers_sort(struct cached_numbers *numbers)
{
	if (numbers->list.n > 1)
		qsort(numbers->list.v, numbers->list.n, sizeof *numbers->list.v, number_compare);
}

bool cached_numbers_has(const struct cached_numbers *sorted, int64_t number)
{
	return sorted->list.n > 0 &&
	       bsearch(&number, sorted->list.v, sorted->list.n, sizeof number, number_compare);
}

const char *cached_data_root(const struct image_store *store)
{
	return store->root;
}

int cached_scratch_new(struct image_store *store, char **ret, struct err *e)
{
	auto_free char *path = xasprintf("%s/" DIR_INGEST "/%016llx", store->root,
					 (unsigned long long)random_u64());

	if (mkdir(path, 0700) < 0)
		return err_sys(e, "cannot create a temporary directory in %s", store->root);
	*ret = TAKE_PTR(path);
	return 0;
}

int cached_trash_move(struct image_store *store, const char *path, struct strs *trash,
		      struct err *e)
{
	return trash_move(store, AT_FDCWD, path, trash, e);
}

int cached_trash_remove(struct image_store *store, const struct strs *trash, struct err *e)
{
	return trash_remove(store, trash, e);
}
