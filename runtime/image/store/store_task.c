/*
 * Task images. See store_task.h.
 *
 * The table task_images has a row for each. Triggers delete the row whenever the image is added or
 * named again (store.c), and a task's pull writes it back in the same transaction. So code that
 * knows nothing of this table, including an earlier release, always leaves a user's image behind.
 */
#include "runtime/image/store/store_task.h"

#include <stdio.h>

#include "base/clock.h"
#include "runtime/image/store/store_impl.h"

#define IS_UNUSED "NOT EXISTS (SELECT 1 FROM snapshots WHERE image = task_images.id)"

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

int store_task_images_used(struct image_store *store, const char *container, struct err *e)
{
	return task_step(store,
			 "UPDATE task_images SET used_ns = ?2 WHERE id IN"
			 " (SELECT image FROM snapshots WHERE " SNAPSHOTS_OF_CONTAINER ")",
			 container, &(int64_t){clock_wall_ns()}, e);
}

int store_check_unused(struct image_store *store, const struct unused_image *image, struct err *e)
{
	int rc = task_step(
		store, "SELECT 1 FROM task_images WHERE id = ?1 AND used_ns = ?2 AND " IS_UNUSED,
		image->id, &image->used_ns, e);

	if (rc == DB_DONE)
		return err_set(e, -EBUSY, "image %.19s is no longer an unused task image",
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

int image_originals(struct image_store *store, const struct strs *ids, struct strs *ret,
		    struct err *e)
{
	auto_store_lock *held = store_lock(store);

	STRS_EACH (id, ids) {
		int rc = store_is_users(held, id, e);

		if (rc < 0)
			return rc;
		if (rc > 0)
			strs_add(ret, id);
	}
	return 0;
}

int image_list_unused(struct image_store *store, const struct strs *keep, struct unused_images *ret,
		      struct err *e)
{
	struct strmap kept = {0};
	int rc = keep ? store_ids_of(store, keep, &kept, e) : 0;
	auto_store_lock *held = store_lock(store);
	auto_stmt *st = NULL;

	*ret = (struct unused_images){0};
	if (rc == 0)
		rc = db_prepare(held->db,
				"SELECT id, used_ns, EXISTS (SELECT 1 FROM names"
				" WHERE image = task_images.id AND by_digest)"
				" FROM task_images WHERE " IS_UNUSED " ORDER BY used_ns, id",
				&st, e);
	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW) {
		struct unused_image *image;

		if (strmap_get(&kept, db_text(st, 0)))
			continue;
		image = LIST_ADD(ret);
		(void)snprintf(image->id, sizeof image->id, "%s", db_text(st, 0));
		image->used_ns = db_int(st, 1);
		image->in_registry = db_int(st, 2);
	}
	strmap_done(&kept);
	return rc;
}
