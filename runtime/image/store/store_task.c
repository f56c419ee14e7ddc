/*
 * Task images. See store_task.h.
 *
 * The table task_images has a row for each. Triggers delete the row whenever the image is added or
 * named again (store.c), and a task's pull writes it back in the same transaction. So code that
 * knows nothing of this table, including an earlier release, always leaves a user's image behind.
 * The table builds works in the same way, except that naming an image leaves its row.
 */
#include "runtime/image/store/store_task.h"

#include <stdio.h>

#include "base/clock.h"
#include "runtime/image/store/store_impl.h"

/* The task images and replaced builds that no container uses, as the table `unused`. */
#define WITH_UNUSED                                                                      \
	"WITH unused AS (SELECT * FROM (SELECT id, used_ns, 0 AS built FROM task_images" \
	" UNION ALL SELECT id, used_ns, 1 FROM builds"                                   \
	" WHERE NOT EXISTS (SELECT 1 FROM names"                                         \
	" WHERE image = builds.id AND NOT " NAME_IS_RELEASED ")) AS candidate"           \
	" WHERE NOT EXISTS (SELECT 1 FROM snapshots WHERE image = candidate.id)) "
#define USED_NOW " SET used_ns = ?2 WHERE id = ?1"

/* Runs a statement with a text and a time. Returns DB_ROW, DB_DONE or -errno. */
static int task_step(struct image_store *store, const char *sql, const char *text,
		     const int64_t *time_ns, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(store->db, sql, &st, e);

	if (rc < 0)
		return rc;
	db_bind_text(st, 1, text);
	if (time_ns)
		db_bind_int(st, 2, *time_ns);
	return db_step(st, e);
}

int store_is_users(struct image_store *store, const char *id, struct err *e)
{
	return task_step(store,
			 "SELECT 1 FROM images WHERE id = ?1"
			 " AND id NOT IN (SELECT id FROM task_images)",
			 id, NULL, e);
}

int store_task_image_put(struct image_store *store, const char *id, struct err *e)
{
	return task_step(store, "INSERT OR REPLACE INTO task_images (id, used_ns) VALUES (?1, ?2)",
			 id, &(int64_t){clock_wall_ns()}, e);
}

int store_build_put(struct image_store *store, const char *id, struct err *e)
{
	return task_step(store, "INSERT OR REPLACE INTO builds (id, used_ns) VALUES (?1, ?2)", id,
			 &(int64_t){clock_wall_ns()}, e);
}

/* A subquery would make SQLite build a temporary table, which costs more than the updates. */
int store_task_images_used(struct image_store *store, const char *container, struct err *e)
{
	int64_t now_ns = clock_wall_ns();
	auto_stmt *st = NULL;
	int rc = db_query(store->db, &st, e,
			  "SELECT image FROM snapshots WHERE " SNAPSHOTS_OF_CONTAINER,
			  DB_TEXT(container));

	for (; rc == DB_ROW; rc = db_step(st, e)) {
		const char *id = db_text(st, 0);

		if ((rc = task_step(store, "UPDATE task_images" USED_NOW, id, &now_ns, e)) < 0 ||
		    (rc = task_step(store, "UPDATE builds" USED_NOW, id, &now_ns, e)) < 0)
			break;
	}
	return rc;
}

int store_check_unused(struct image_store *store, const struct unused_image *image, struct err *e)
{
	int rc = task_step(store, WITH_UNUSED "SELECT 1 FROM unused WHERE id = ?1 AND used_ns = ?2",
			   image->id, &image->used_ns, e);

	if (rc == DB_DONE)
		return err_set(e, -EBUSY, "image %.19s is no longer an unused task image or build",
			       image->id);
	return MIN_OF(rc, 0);
}

int image_claim(struct image_store *store, const char *id, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_tx tx = {0};
	int64_t layer;
	int rc = store_image_layer(held, id, &layer, e);

	if (rc == 0)
		rc = store_is_users(held, id, e);
	if (rc != 0)
		return MIN_OF(rc, 0);
	rc = db_begin_durable(held->db, &tx, e);
	if (rc == 0)
		rc = task_step(held, "DELETE FROM task_images WHERE id = ?1", id, NULL, e);
	return rc < 0 ? rc : db_commit(&tx, e);
}

int image_name_for_task(struct image_store *store, const char *id, const char *name, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_tx tx = {0};
	int64_t layer;
	int users = store_is_users(held, id, e);
	int rc = users < 0 ? users : store_image_layer(held, id, &layer, e);

	if (rc == 0)
		rc = db_check_space(held->db, 0, e);
	if (rc == 0)
		rc = db_begin_durable(held->db, &tx, e);
	if (rc == 0)
		rc = store_name_put(held, name, id, e);
	if (rc == 0 && !users)
		rc = store_task_image_put(held, id, e);
	return rc < 0 ? rc : db_commit(&tx, e);
}

int image_build_release(struct image_store *store, const char *id, int64_t since_ns, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_tx tx = {0};
	int rc = db_begin_durable(held->db, &tx, e);

	if (rc == 0)
		rc = store_build_put(held, id, e);
	if (rc == 0)
		rc = task_step(held, STORE_RELEASE_NAMES " AND tagged_ns >= ?2", id, &since_ns, e);
	return rc < 0 ? rc : db_commit(&tx, e);
}

int image_originals(struct image_store *store, const struct strs *ids, struct strs *ret,
		    struct err *e)
{
	auto_store_lock *held = store_lock(store);

	STRS_EACH (id, ids) {
		int rc = store_is_users(held, id, e);

		if (rc == 0)
			rc = task_step(held, "SELECT 1 FROM shipped_images WHERE id = ?1", id, NULL,
				       e);
		if (rc < 0)
			return rc;
		if (rc > 0)
			strs_add(ret, id);
	}
	return 0;
}

int image_list_unused(struct image_store *store, const struct strs *keep,
		      const struct strs *history, struct unused_images *ret, struct err *e)
{
	struct strmap kept = {0}, needed = {0};
	int rc = keep ? store_ids_of(store, keep, &kept, e) : 0;
	auto_store_lock *held = NULL;
	auto_stmt *st = NULL;

	*ret = (struct unused_images){0};
	if (rc == 0 && history)
		rc = store_ids_of(store, history, &needed, e);
	held = store_lock(store);
	if (rc == 0)
		rc = db_prepare(
			held->db,
			WITH_UNUSED
			"SELECT id, used_ns, built,"
			" EXISTS (SELECT 1 FROM names WHERE image = unused.id AND by_digest),"
			" EXISTS (SELECT 1 FROM names WHERE image = unused.id"
			" AND NOT " NAME_IS_RELEASED "), id IN " SHIPPED_IDS
			" FROM unused ORDER BY used_ns, id",
			&st, e);
	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW) {
		const char *id = db_text(st, 0);
		bool obsolete = history && !db_int(st, 4) && !strmap_get(&needed, id);
		struct unused_image *image;

		if (strmap_get(&kept, id) || (db_int(st, 2) && !obsolete) ||
		    (db_int(st, 5) && !history))
			continue;
		image = LIST_ADD(ret);
		(void)snprintf(image->id, sizeof image->id, "%s", id);
		image->used_ns = db_int(st, 1);
		image->in_registry = db_int(st, 3);
		image->obsolete = obsolete;
	}
	strmap_done(&kept);
	strmap_done(&needed);
	return rc;
}
