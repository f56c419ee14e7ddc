/*
 * Adding the result of a build to the store. See store_built.h.
 *
 * The table name_platforms has one row for each image that a name keeps.
 */
#include "runtime/image/store/store_built.h"

#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/image_json.h"
#include "runtime/image/format/platform.h"
#include "runtime/image/store/store_impl.h"

/* Quoting can double the size of a configuration, and the annotations have to fit a manifest. */
#define ROW_MAX (4 * LIMIT_IMAGE_CONFIG)

#define T struct image_style
static const struct field image_style_fields[] = {
	FIELD_BOOL(T, 0, oci, "OCI", FIELD_OMIT),
	FIELD_BOOL(T, 0, indexed, "Indexed", FIELD_OMIT),
	FIELD_ENUM(T, 0, compression, "Compression", 0, layer_compression_names),
	FIELD_OPT_I64(T, 0, level, "Level", FIELD_OMIT),
	FIELD_BOOL(T, 0, force_compression, "ForceCompression", FIELD_OMIT),
	FIELD_STRMAP(T, 0, manifest, "Manifest", FIELD_OMIT),
	FIELD_STRMAP(T, 0, descriptor, "Descriptor", FIELD_OMIT),
	FIELD_STRMAP(T, 0, index, "Index", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(image_style, image_style_fields);

static const struct field built_image_fields[] = {
	FIELD_STR(struct built_image, 0, config, "Config", FIELD_REQUIRED),
	FIELD_OBJ(struct built_image, 0, style, "Style", 0, image_style),
};
static TABLE_DEFINE(built_image, built_image_fields);

static const struct field built_images_fields[] = {
	FIELD_LIST(struct built_images, 0, list, "List", 0, built_image),
};
TABLE_DEFINE(built_images, built_images_fields);

size_t built_images_visible(const struct built_images *images)
{
	struct image_platform host;
	size_t best = 0;
	int best_score = 0;

	if (images->list.n == 1 || image_platform_read(NULL, &host, NULL) < 0)
		return 0;
	for (size_t i = 0; i < images->list.n; i++) {
		const char *text = images->list.v[i].config;
		struct image_platform is = {0};
		int score;

		/* A configuration has the members of a platform at its top level. */
		(void)image_json_read(&image_platform_table, text, strlen(text), &is, NULL);
		score = image_platform_score(&host, &is);
		table_done(&image_platform_table, &is);
		if (score > best_score) {
			best = i;
			best_score = score;
		}
	}
	table_done(&image_platform_table, &host);
	return best;
}

/* ---- What a name keeps ---- */

int store_built_read(struct image_store *store, const char *name, struct built_images *ret,
		     struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(store->db,
			    "SELECT doc FROM name_platforms WHERE ref = ?1 ORDER BY position", &st,
			    e);

	if (rc < 0)
		return rc;
	db_bind_text(st, 1, name);
	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW)
		rc = json_read(&built_image_table, db_text(st, 0), strlen(db_text(st, 0)),
			       LIST_ADD(&ret->list), e);
	return rc;
}

static int built_row_put(struct image_store *store, const char *name, const char *id,
			 size_t position, int64_t layer, const struct built_image *image,
			 struct err *e)
{
	auto_buf doc = BUF_INIT(ROW_MAX);
	int rc = json_write(&built_image_table, image, &doc);

	if (rc < 0)
		return err_set(e, rc, "the annotations of the image are too large");
	rc = db_check_space(store->db, doc.len, e);
	if (rc < 0)
		return rc;
	return db_write(store->db, e,
			"INSERT INTO name_platforms (ref, position, layer, doc)"
			" SELECT ref, ?3, nullif(?4, 0), ?5 FROM names"
			" WHERE ref = ?1 AND image = ?2",
			DB_TEXT(name), DB_TEXT(id), DB_INT((int64_t)position), DB_INT(layer),
			DB_TEXT(doc.p));
}

/* Drops what the name keeps, if it refers to `id`. The next collection deletes the rows. */
static int built_drop(struct image_store *store, const char *name, const char *id, struct err *e)
{
	return db_write(store->db, e,
			"UPDATE name_platforms SET ref = NULL"
			" WHERE ref = (SELECT ref FROM names WHERE ref = ?1 AND image = ?2)",
			DB_TEXT(name), DB_TEXT(id));
}

int store_built_tag(struct image_store *store, const char *from, const char *name, const char *id,
		    struct err *e)
{
	auto_free char *source = NULL;
	auto_ref ref = {0};
	int rc = store_name_put(store, name, id, e);

	if (image_ref_parse(from, &ref, NULL) == 0) {
		image_ref_default_tag(&ref);
		source = image_ref_text(&ref);
	}
	if (rc < 0 || (source && strcmp(source, name) == 0))
		return rc;
	rc = built_drop(store, name, id, e);
	if (rc < 0)
		return rc;
	return db_write(store->db, e,
			"INSERT INTO name_platforms (ref, position, layer, doc)"
			" SELECT ?2, position, layer, doc FROM name_platforms WHERE ref = ?1",
			DB_TEXT(source), DB_TEXT(name));
}

/* ---- Adding a result ---- */

struct adding {
	struct image_store *store;
	const struct built_images *images;
	const struct strs *names;
	const struct built_image *visible;
	const char *id;
	bool kept; /* the names keep the whole result */
};

/* Returns whether all names already keep what they should. */
static bool adding_is_kept(const struct adding *a)
{
	static const struct built_images none;
	auto_store_lock *held = store_lock(a->store);
	bool same = true;

	for (size_t i = 0; same && i < a->names->n; i++) {
		struct built_images kept = {0};

		same = store_built_read(held, a->names->v[i], &kept, NULL) == 0 &&
		       table_equal(&built_images_table, &kept, a->kept ? a->images : &none);
		table_done(&built_images_table, &kept);
	}
	return same;
}

/* Validates the configuration and pins its layers. Fills in the time and top layer of `ret`. */
static int adding_pin(struct ingest *in, const char *text, struct ingest_image *ret, struct err *e)
{
	char chain[DIGEST_TEXT_LEN + 1] = "";
	struct image_config config = {0};
	int rc = image_config_read(text, strlen(text), &config, e);

	ret->created_ns = config.created_ns;
	for (size_t i = 0; rc >= 0 && i < config.rootfs.diff_ids.n; i++) {
		ingest_chain(chain, config.rootfs.diff_ids.v[i]);
		rc = ingest_has(in, chain, &ret->layer, e);
		if (rc == 0)
			rc = err_set(e, -ENOENT, "layer %s of the image is missing",
				     config.rootfs.diff_ids.v[i]);
	}
	table_done(&image_config_table, &config);
	return rc < 0 ? rc : 0;
}

/* Replaces what the names keep. */
static int adding_keep(const struct adding *a, const struct ingest_image *pinned, struct err *e)
{
	auto_store_lock *held = store_lock(a->store);
	auto_tx tx = {0};
	int rc = db_begin_durable(held->db, &tx, e);

	STRS_EACH (name, a->names) {
		if (rc == 0)
			rc = built_drop(held, name, a->id, e);
		for (size_t i = 0; rc == 0 && a->kept && i < a->images->list.n; i++)
			rc = built_row_put(held, name, a->id, i, pinned[i].layer,
					   &a->images->list.v[i], e);
	}
	return rc < 0 ? rc : db_commit(&tx, e);
}

static int adding_publish(const struct adding *a, struct ingest *in, struct err *e)
{
	auto_free struct ingest_image *pinned = xcalloc(a->images->list.n, sizeof *pinned);
	struct ingest_image *visible = &pinned[a->visible - a->images->list.v];
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < a->images->list.n; i++)
		if (a->kept || &pinned[i] == visible)
			rc = adding_pin(in, a->images->list.v[i].config, &pinned[i], e);
	if (rc < 0)
		return rc;
	visible->id = a->id;
	visible->config_text = a->visible->config;
	visible->config_n = strlen(a->visible->config);
	visible->names = a->names;
	visible->built = true;
	rc = ingest_publish(in, visible, 1, e);
	if (rc < 0 || adding_is_kept(a))
		return rc;
	/* The other platforms' layers may be new even if the visible image is not. */
	if (syncfs(a->store->layers_fd) < 0)
		return err_sys(e, "cannot sync the layers to disk");
	return adding_keep(a, pinned, e);
}

int image_add_built(struct image_store *store, const struct built_images *images,
		    const struct strs *names, char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	static const struct image_style plain;
	const struct built_image *visible = &images->list.v[built_images_visible(images)];
	const struct adding a = {
		.store = store,
		.images = images,
		.names = names,
		.visible = visible,
		.id = ret,
		.kept = names->n > 0 && !table_equal(&image_style_table, &visible->style, &plain),
	};
	struct ingest *in;
	int rc;

	digest_of(visible->config, strlen(visible->config), ret);
	rc = ingest_open(store, &in, e);
	if (rc < 0)
		return rc;
	rc = adding_publish(&a, in, e);
	ingest_close(in);
	return rc == -ENOSPC ? err_wrap(e, "no space left for the image in %s", store->root) : rc;
}
