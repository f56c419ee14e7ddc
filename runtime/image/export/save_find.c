/*
 * Resolving the images to save and their names. See save.h.
 */
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/config.h"
#include "runtime/image/format/platform.h"
#include "runtime/image/export/save_impl.h"

struct finding {
	struct image_store *store; /* locked */
	const char *platform;
	struct saved_images *ret;
	struct err *e;
};

static int image_layers(struct finding *f, struct saved_image *image, int64_t top)
{
	auto_stmt *st = NULL;
	int rc = db_query(f->store->db, &st, f->e,
			  "WITH RECURSIVE chain (n) AS (SELECT ?1 UNION ALL SELECT parent FROM"
			  " layers JOIN chain USING (n) WHERE parent IS NOT NULL)"
			  " SELECT n, diff FROM layers JOIN chain USING (n) ORDER BY n",
			  DB_INT(top));

	for (; rc == DB_ROW; rc = db_step(st, f->e)) {
		struct saved_layer *layer = LIST_ADD(&image->layers);

		layer->n = db_int(st, 0);
		(void)snprintf(layer->diff_id, sizeof layer->diff_id, "%s", db_text(st, 1));
		*LIST_ADD(&f->store->pins) = layer->n;
	}
	return rc;
}

static char *copy_of(struct db_stmt *st, int column, size_t *ret_n)
{
	const void *p = db_blob(st, column, ret_n);

	return p ? xstrndup(p, *ret_n) : NULL;
}

/* Reads the configuration and manifest, and sets `*ret_layer` to the top layer. */
static int image_texts(struct finding *f, struct saved_image *image, int64_t *ret_layer)
{
	auto_stmt *st = NULL;
	int rc = db_query(f->store->db, &st, f->e,
			  "SELECT c.data, m.data, layer FROM images"
			  " JOIN content c ON c.digest = images.id"
			  " LEFT JOIN content m ON m.digest = images.manifest WHERE id = ?1",
			  DB_TEXT(image->id));

	if (rc != DB_ROW)
		return rc < 0 ? rc : err_set(f->e, -ENOENT, "No such image: %s", image->id);
	image->config = copy_of(st, 0, &image->config_n);
	image->manifest = copy_of(st, 1, &image->manifest_n);
	*ret_layer = db_int(st, 2);
	f->ret->configs_n += image->config_n + image->manifest_n;
	return 0;
}

static int platform_check(struct finding *f, const struct saved_image *image, const char *given)
{
	struct image_config config = {0};
	int rc = f->platform ? image_config_read(image->config, image->config_n, &config, f->e) : 0;

	if (!f->platform || rc < 0)
		return rc;
	rc = image_platform_check(f->platform, &config, given, f->e);
	table_done(&image_config_table, &config);
	return rc;
}

/* Adds an image, unless it is already listed, and its full name `name`, which may be NULL. */
static int found(struct finding *f, const char *id, const char *name, const char *given)
{
	struct saved_image *image = NULL;
	int64_t top = LAYER_EMPTY;
	int rc = 0;

	LIST_EACH (known, &f->ret->list)
		if (strcmp(known->id, id) == 0)
			image = known;
	if (!image) {
		if (f->ret->list.n >= LIMIT_ARCHIVE_IMAGES ||
		    f->ret->configs_n > LIMIT_ARCHIVE_CONFIGS)
			return err_set(f->e, -EMSGSIZE,
				       "an archive is limited to %d images and %u bytes of "
				       "configurations: save fewer images at once",
				       LIMIT_ARCHIVE_IMAGES, LIMIT_ARCHIVE_CONFIGS);
		image = LIST_ADD(&f->ret->list);
		image->id = xstrdup(id);
		rc = image_texts(f, image, &top);
		if (rc == 0)
			rc = platform_check(f, image, given);
		if (rc == 0)
			rc = image_layers(f, image, top);
	}
	if (rc == 0 && name && !strs_has(&image->names, name))
		strs_add(&image->names, name);
	return rc;
}

/* Adds all tags of a repository. Returns 1 if it has any, 0 if not, or -errno. */
static int find_repository(struct finding *f, const struct image_ref *ref, const char *given)
{
	auto_free char *name = image_ref_name(ref);
	auto_free char *low = xasprintf("%s:", name), *high = xasprintf("%s;", name);
	struct strmap tags = {0};
	auto_stmt *st = NULL;
	int rc = db_query(f->store->db, &st, f->e,
			  "SELECT ref, image FROM names WHERE ref >= ?1 AND ref < ?2"
			  " AND NOT by_digest ORDER BY ref",
			  DB_TEXT(low), DB_TEXT(high));

	for (; rc == DB_ROW; rc = db_step(st, f->e))
		strmap_set(&tags, db_text(st, 0), db_text(st, 1));
	for (size_t i = 0; rc == 0 && i < tags.n; i++)
		rc = found(f, tags.v[i].value, tags.v[i].key, given);
	if (rc == 0)
		rc = tags.n > 0;
	strmap_done(&tags);
	return rc;
}

static int find_name(struct finding *f, const char *given)
{
	char id[DIGEST_TEXT_LEN + 1];
	auto_ref ref = {0};
	auto_free char *name = NULL;
	bool by_id = false, named = image_ref_parse_any(given, &ref, NULL) == 0 && ref.path;
	int rc = named && !ref.tag && !ref.digest ? find_repository(f, &ref, given) : 0;

	if (rc != 0)
		return rc < 0 ? rc : 0;
	rc = store_find(f->store, given, id, &by_id, f->e);
	if (rc < 0)
		return rc;
	if (named && !by_id && !ref.digest)
		name = image_ref_text(&ref);
	return found(f, id, name, given);
}

int saved_images_find(struct image_store *store, const struct strs *names, const char *platform,
		      struct saved_images *ret, struct err *e)
{
	int rc = 0;
	auto_store_lock *held = store_lock(store);
	struct finding f = {held, platform, ret, e};

	*ret = (struct saved_images){0};
	for (size_t i = 0; rc == 0 && i < names->n; i++)
		rc = find_name(&f, names->v[i]);
	return rc;
}

void saved_images_done(struct image_store *store, struct saved_images *images)
{
	bool any = images->list.n > 0;

	LIST_EACH (image, &images->list) {
		LIST_EACH (layer, &image->layers)
			layer_unpin(store, layer->n);
		free(image->layers.v);
		free(image->id);
		strs_done(&image->names);
		free(image->config);
		free(image->manifest);
	}
	free(images->list.v);
	*images = (struct saved_images){0};
	/* Images may have been removed while their layers were pinned. */
	if (any)
		store_collect_now(store);
}
