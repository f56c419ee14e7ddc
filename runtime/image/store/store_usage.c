/*
 * Disk usage, shared sizes and image history. See store.h.
 */
#include <string.h>

#include "base/clock.h"
#include "runtime/image/format/platform.h"
#include "runtime/image/store/store_impl.h"

int image_usage(struct image_store *store, struct image_usage *ret, struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_stmt *st = NULL;
	int rc = db_prepare(held->db,
			    WITH_USED_LAYERS
			    " SELECT coalesce(sum(size), 0), (SELECT count(*) FROM layers),"
			    " (SELECT count(*) FROM images) FROM " LAYERS_ON_DISK
			    " JOIN used USING (n)",
			    &st, e);

	if (rc == 0)
		rc = db_step(st, e);
	if (rc < 0)
		return rc;
	*ret = (struct image_usage){
		.layers_size = db_int(st, 0), .n_layers = db_int(st, 1), .n_images = db_int(st, 2)};
	return 0;
}

int store_layers_size(struct image_store *store, int64_t *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(store->db, "SELECT sum(size) FROM " LAYERS_ON_DISK, &st, e);

	if (rc == 0)
		rc = db_step(st, e);
	if (rc < 0)
		return rc;
	*ret = db_int(st, 0);
	return 0;
}

int store_blob_size(struct image_store *store, struct image *image, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_query(
		store->db, &st, e,
		"WITH RECURSIVE chain (n) AS (SELECT layer FROM images WHERE id = ?1 UNION ALL"
		" SELECT parent FROM layers JOIN chain USING (n) WHERE parent IS NOT NULL)"
		" SELECT sum(blob_size) FROM chain JOIN layer_blobs USING (n)",
		DB_TEXT(image->id));

	if (rc < 0)
		return rc;
	image->blob_size = db_int(st, 0);
	return 0;
}

/* Maps the ID of each image that shares layers to the total size of those layers. */
static int shared_sizes(struct image_store *store, struct strmap *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(
		store->db,
		"WITH RECURSIVE chain (id, n) AS ("
		" SELECT id, layer FROM images WHERE layer IS NOT NULL UNION ALL"
		" SELECT id, parent FROM layers JOIN chain USING (n) WHERE parent IS NOT NULL),"
		" shared (n) AS (SELECT n FROM chain GROUP BY n HAVING count(*) > 1)"
		" SELECT id, sum(size) FROM chain JOIN shared USING (n) JOIN " LAYERS_ON_DISK
		" USING (n)"
		" GROUP BY id ORDER BY id",
		&st, e);

	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW)
		strmap_set(ret, db_text(st, 0), db_text(st, 1));
	return rc;
}

static int containers_of(struct image_store *store, struct image *image, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_query(store->db, &st, e,
			  "SELECT DISTINCT substr(container, 1, 64) FROM snapshots"
			  " WHERE image = ?1 ORDER BY 1",
			  DB_TEXT(image->id));

	for (; rc == DB_ROW; rc = db_step(st, e))
		strs_add(&image->containers, db_text(st, 0));
	return rc;
}

int store_list_details(struct image_store *store, struct image_list *list, struct err *e)
{
	struct strmap shared = {0};
	int rc = shared_sizes(store, &shared, e);

	for (size_t i = 0; rc == 0 && i < list->images.n; i++) {
		struct image *image = &list->images.v[i];
		const char *size = strmap_get(&shared, image->id);

		image->shared_size = size ? strtoll(size, NULL, 10) : 0;
		if (image->n_containers)
			rc = containers_of(store, image, e);
	}
	strmap_done(&shared);
	return rc;
}

/* ---- History ---- */

static const struct field image_step_fields[] = {
	FIELD_STR(struct image_step, 0, id, "Id", 0),
	FIELD_I64(struct image_step, 0, created, "Created", 0),
	FIELD_STR(struct image_step, 0, created_by, "CreatedBy", 0),
	FIELD_STRS(struct image_step, 0, tags, "Tags", FIELD_NULL),
	FIELD_I64(struct image_step, 0, size, "Size", 0),
	FIELD_STR(struct image_step, 0, comment, "Comment", 0),
};
static TABLE_DEFINE(image_step, image_step_fields);

static const struct field image_steps_fields[] = {
	FIELD_LIST(struct image_steps, 0, list, "", 0, image_step),
};
TABLE_DEFINE(image_steps, image_steps_fields, .transparent = true);

struct layer_sizes {
	LIST_OF(int64_t) list; /* bottom first */
};

static int layer_sizes(struct image_store *store, const char *id, struct layer_sizes *ret,
		       struct err *e)
{
	auto_store_lock *held = store_lock(store);
	auto_stmt *st = NULL;
	int64_t top = LAYER_EMPTY;
	int rc = store_image_layer(held, id, &top, e);

	if (rc == 0)
		rc = db_query(held->db, &st, e,
			      "WITH RECURSIVE chain (n) AS (SELECT ?1 UNION ALL SELECT parent"
			      " FROM layers JOIN chain USING (n) WHERE parent IS NOT NULL)"
			      " SELECT size FROM layers JOIN chain USING (n) ORDER BY n",
			      DB_INT(top));
	for (; rc == DB_ROW; rc = db_step(st, e))
		*LIST_ADD(&ret->list) = db_int(st, 0);
	return rc;
}

static void steps_fill(const struct image *image, const struct layer_sizes *sizes,
		       struct image_steps *ret)
{
	size_t n = image->config.history.n, layer = 0;

	if (n == 0)
		return;
	ret->list.v = xcalloc(n, sizeof *ret->list.v);
	ret->list.n = n;
	for (size_t i = 0; i < n; i++) {
		const struct image_history *h = &image->config.history.v[i];
		struct image_step *step = &ret->list.v[n - 1 - i];

		step->id = xstrdup(i + 1 == n ? image->id : "<missing>");
		step->created = h->created_ns / NS_PER_SEC;
		step->created_by = xstrdup(h->created_by ? h->created_by : "");
		step->comment = xstrdup(h->comment ? h->comment : "");
		/* Tolerate a history that lists more layers than the image has. */
		if (!h->empty_layer && layer < sizes->list.n)
			step->size = sizes->list.v[layer++];
	}
	STRS_EACH (tag, &image->repo_tags)
		strs_add(&ret->list.v[0].tags, tag);
}

/* Names the images below the top step. A parent's history is the start of its child's. */
static void steps_parents_fill(struct image_store *store, const struct image *image,
			       struct image_steps *steps)
{
	auto_free char *id = xstrdup(image->config.parent);
	size_t below = steps->list.n;
	struct image parent;

	/* Only a digest cannot lead to a cycle, and the configuration may be anyone's. */
	while (id && digest_valid(id) && image_get(store, id, &parent, NULL) == 0) {
		size_t n = MAX_OF(parent.config.history.n, parent.config.rootfs.diff_ids.n);

		if (n > 0 && n < below) {
			str_set(&steps->list.v[steps->list.n - n].id, id);
			STRS_EACH (tag, &parent.repo_tags)
				strs_add(&steps->list.v[steps->list.n - n].tags, tag);
			below = n;
		}
		str_set(&id, parent.config.parent);
		table_done(&image_table, &parent);
	}
}

int image_steps(struct image_store *store, const char *ref, const char *platform,
		struct image_steps *ret, struct err *e)
{
	struct layer_sizes sizes = {0};
	struct image image;
	int rc = image_get(store, ref, &image, e);

	*ret = (struct image_steps){0};
	if (rc < 0)
		return rc;
	rc = image_platform_check(platform, &image.config, ref, e);
	if (rc == 0)
		rc = layer_sizes(store, image.id, &sizes, e);
	if (rc == 0) {
		steps_fill(&image, &sizes, ret);
		steps_parents_fill(store, &image, ret);
	}
	free(sizes.list.v);
	table_done(&image_table, &image);
	return rc;
}
