/*
 * Preparing images for a push or an OCI layout. See outgoing.h.
 */
#include "runtime/image/export/outgoing.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/layer/pack.h"
#include "runtime/image/export/save_impl.h"

/* Files in a layer's directory. */
#define PACKED "packed" /* "DIGEST SIZE KIND" of the pushed blob */
#define SOURCE "source" /* see outgoing_source_note() */
#define SOURCES_MAX "64"

struct outgoing {
	struct image_store *store;
	struct saved_images found;
	LIST_OF(struct outgoing_item) items;
	struct ingest *in; /* pins layers, and holds the temporary compressed ones */
};

/* ---- Items ---- */

static struct outgoing_image *item_add(struct outgoing_item *item, const char *config,
				       const struct image_style *style)
{
	struct outgoing_image *image = LIST_ADD(&item->images);

	image->config = xstrdup(config);
	digest_of(config, strlen(config), image->id);
	if (style)
		table_copy(&image_style_table, &image->style, style);
	return image;
}

static int image_add_layer(struct outgoing *o, struct outgoing_image *image, const char *chain,
			   const char *diff_id, struct err *e)
{
	struct outgoing_layer *layer = LIST_ADD(&image->layers);
	int rc = ingest_has(o->in, chain, &layer->n, e);

	(void)snprintf(layer->diff_id, sizeof layer->diff_id, "%s", diff_id);
	if (rc == 0)
		return err_set(e, -ENOENT, "layer %s of the image is missing", diff_id);
	return rc < 0 ? rc : 0;
}

static int item_add_built(struct outgoing *o, struct outgoing_item *item,
			  const struct built_image *built, struct err *e)
{
	struct outgoing_image *image = item_add(item, built->config, &built->style);
	char chain[DIGEST_TEXT_LEN + 1] = "";
	struct image_config config = {0};
	int rc = image_config_read(built->config, strlen(built->config), &config, e);

	for (size_t i = 0; rc == 0 && i < config.rootfs.diff_ids.n; i++) {
		ingest_chain(chain, config.rootfs.diff_ids.v[i]);
		rc = image_add_layer(o, image, chain, config.rootfs.diff_ids.v[i], e);
	}
	table_done(&image_config_table, &config);
	return rc;
}

/* `name` may be NULL. */
static int outgoing_add_built(struct outgoing *o, const struct built_images *images,
			      const char *name, struct err *e)
{
	struct outgoing_item *item = LIST_ADD(&o->items);
	int rc = 0;

	if (name)
		strs_add(&item->names, name);
	item->visible = built_images_visible(images);
	for (size_t i = 0; rc == 0 && i < images->list.n; i++)
		rc = item_add_built(o, item, &images->list.v[i], e);
	return rc;
}

static int outgoing_kept(struct outgoing *o, const char *name, struct built_images *ret,
			 struct err *e)
{
	auto_store_lock *held = store_lock(o->store);

	return store_built_read(held, name, ret, e);
}

/* Adds an item for each name that keeps a build's result, and one for all other names. */
static int outgoing_add_found(struct outgoing *o, const struct saved_image *found, struct err *e)
{
	struct outgoing_item plain = {0};
	struct outgoing_image *image;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < found->names.n; i++) {
		struct built_images kept = {0};

		rc = outgoing_kept(o, found->names.v[i], &kept, e);
		if (rc == 0 && kept.list.n > 0)
			rc = outgoing_add_built(o, &kept, found->names.v[i], e);
		else
			strs_add(&plain.names, found->names.v[i]);
		table_done(&built_images_table, &kept);
	}
	if (plain.names.n == 0)
		return rc;
	image = item_add(&plain, found->config, NULL);
	image->manifest = xstrdup(found->manifest);
	LIST_EACH (layer, &found->layers) {
		struct outgoing_layer *l = LIST_ADD(&image->layers);

		l->n = layer->n;
		memcpy(l->diff_id, layer->diff_id, sizeof l->diff_id);
	}
	*LIST_ADD(&o->items) = plain;
	return rc;
}

static int outgoing_new(struct image_store *store, struct outgoing **ret, struct err *e)
{
	*ret = xcalloc(1, sizeof **ret);
	(*ret)->store = store;
	return ingest_open(store, &(*ret)->in, e);
}

/* Hands `o` to the caller, or frees it if `status` is an error. */
static int outgoing_opened(struct outgoing *o, int status, struct outgoing **ret)
{
	if (status < 0)
		outgoing_close(o);
	else
		*ret = o;
	return status;
}

int outgoing_open(struct image_store *store, const char *name, struct outgoing **ret, struct err *e)
{
	char *one = (char *)(uintptr_t)name;
	const struct strs names = {&one, 1};
	struct outgoing *o;
	int rc = outgoing_new(store, &o, e);

	if (rc == 0)
		rc = saved_images_find(store, &names, NULL, &o->found, e);
	for (size_t i = 0; rc == 0 && i < o->found.list.n; i++)
		rc = outgoing_add_found(o, &o->found.list.v[i], e);
	return outgoing_opened(o, rc, ret);
}

int outgoing_open_built(struct image_store *store, const struct built_images *images,
			struct outgoing **ret, struct err *e)
{
	struct outgoing *o;
	int rc = outgoing_new(store, &o, e);

	if (rc == 0)
		rc = outgoing_add_built(o, images, NULL, e);
	return outgoing_opened(o, rc, ret);
}

int outgoing_open_artifact(struct image_store *store, const struct outgoing_artifact *artifact,
			   struct outgoing **ret, struct err *e)
{
	struct outgoing *o;
	int rc = outgoing_new(store, &o, e);
	struct outgoing_image *image =
		item_add(LIST_ADD(&o->items), artifact->config, artifact->style);

	image->config_type = artifact->config_type;
	for (size_t i = 0; rc == 0 && i < artifact->chains->n; i++)
		rc = image_add_layer(o, image, artifact->chains->v[i], artifact->diff_ids->v[i], e);
	return outgoing_opened(o, rc, ret);
}

void outgoing_close(struct outgoing *o)
{
	if (!o)
		return;
	LIST_EACH (item, &o->items) {
		LIST_EACH (image, &item->images) {
			free(image->config);
			free(image->manifest);
			table_done(&image_style_table, &image->style);
			free(image->layers.v);
		}
		free(item->images.v);
		strs_done(&item->names);
	}
	free(o->items.v);
	if (o->in)
		ingest_close(o->in);
	saved_images_done(o->store, &o->found);
	free(o);
}

const struct outgoing_item *outgoing_items(const struct outgoing *o, size_t *ret_n)
{
	*ret_n = o->items.n;
	return o->items.v;
}

/* ---- Blobs ---- */

static int outgoing_layer_dir(struct outgoing *o, const struct outgoing_layer *layer, struct err *e)
{
	char name[LAYER_NAME_MAX];
	int fd;

	store_layer_name(layer->n, name);
	fd = openat(o->store->layers_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	return fd < 0 ? err_sys(e, "cannot open layer %s", layer->diff_id) : fd;
}

static enum layer_compression compression_of(const char *name)
{
	return strcmp(name, "zstd") == 0 ? LAYER_ZSTD : LAYER_GZIP;
}

/* Only the blob that the default style gives is cached. */
static bool style_is_cached(const struct image_style *style)
{
	return style->compression == LAYER_GZIP && !style->level && !style->force_compression;
}

static int packed_read(int dir, struct outgoing_blob *ret)
{
	auto_buf text = BUF_INIT(256);
	char kind[8] = "";
	unsigned long long size;

	if (file_read_at(dir, PACKED, &text) < 0 ||
	    sscanf(buf_text(&text), "%71s %llu %7s", ret->digest, &size, kind) != 3 ||
	    !digest_valid(ret->digest))
		return -ENOENT;
	ret->size = size;
	ret->compression = compression_of(kind);
	return 0;
}

/*
 * Errors are ignored, because this is a cache. The file is written in the ingest directory and then
 * renamed, so that a crash leaves no temporary file behind.
 */
static void packed_write(struct outgoing *o, int dir, const struct outgoing_blob *blob)
{
	auto_free char *text =
		xasprintf("%s %llu %s\n", blob->digest, (unsigned long long)blob->size,
			  layer_compression_names[blob->compression]);

	if (file_write_unsynced(ingest_dir(o->in), blob->digest, text, strlen(text), 0600) == 0)
		(void)renameat(ingest_dir(o->in), blob->digest, dir, PACKED);
}

bool outgoing_blob_known(struct outgoing *o, const struct outgoing_layer *layer,
			 const struct image_style *style, struct outgoing_blob *ret)
{
	auto_close int dir = outgoing_layer_dir(o, layer, NULL);

	*ret = (struct outgoing_blob){.fd = -1};
	return dir >= 0 && style_is_cached(style) && packed_read(dir, ret) == 0;
}

/* Compresses the layer into an unlinked temporary file. */
static int outgoing_pack(struct outgoing *o, int dir, const struct outgoing_layer *layer,
			 const struct pack_options *options, struct outgoing_blob *ret,
			 struct err *e)
{
	struct layer_stored packed;
	auto_close int fd = -1;
	char name[LAYER_NAME_MAX];
	int rc;

	store_layer_name(layer->n, name);
	fd = openat(ingest_dir(o->in), name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_sys(e, "cannot create a file for the compressed layer");
	(void)unlinkat(ingest_dir(o->in), name, 0);
	rc = layer_pack(dir, layer->diff_id, options, fd, &packed, e);
	if (rc < 0)
		return rc;
	memcpy(ret->digest, packed.digest, sizeof ret->digest);
	ret->size = packed.size;
	ret->compression = options->compression;
	ret->fd = TAKE_FD(fd);
	return 0;
}

int outgoing_blob_open(struct outgoing *o, const struct outgoing_layer *layer,
		       const struct image_style *style, struct cancel *cancel,
		       struct outgoing_blob *ret, struct err *e)
{
	const struct pack_options options = {style->compression, style->level, cancel};
	auto_close int dir = outgoing_layer_dir(o, layer, e);
	struct layer_stored stored;
	int rc;

	*ret = (struct outgoing_blob){.fd = -1};
	if (dir < 0)
		return dir;
	rc = layer_stored(dir, layer->diff_id, &stored, e);
	if (rc < 0)
		return rc;
	if (*stored.compression && (!style->force_compression ||
				    compression_of(stored.compression) == style->compression)) {
		memcpy(ret->digest, stored.digest, sizeof ret->digest);
		ret->size = stored.size;
		ret->compression = compression_of(stored.compression);
		ret->fd = openat(dir, "blob", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
		if (ret->fd < 0)
			return err_sys(e, "cannot open the blob of layer %s", layer->diff_id);
	} else {
		rc = outgoing_pack(o, dir, layer, &options, ret, e);
	}
	if (rc == 0 && style_is_cached(style))
		packed_write(o, dir, ret);
	return rc;
}

/* ---- Names ---- */

void outgoing_source_note(struct image_store *store, int64_t layer, const char *name)
{
	auto_free char *path = xasprintf("%lld/" SOURCE, (long long)layer);

	/* Without the file, a push only has to upload more. */
	(void)file_write_unsynced(store->layers_fd, path, name, strlen(name), 0600);
}

static int sources_named(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
			 struct err *e)
{
	auto_store_lock *held = store_lock(o->store);
	auto_stmt *st = NULL;
	int rc = db_query(held->db, &st, e,
			  "WITH RECURSIVE above (n) AS (SELECT ?1 UNION SELECT layers.n FROM"
			  " layers JOIN above ON layers.parent = above.n)"
			  " SELECT ref FROM names JOIN images ON names.image = images.id"
			  " WHERE images.layer IN above"
			  " ORDER BY by_digest DESC LIMIT " SOURCES_MAX,
			  DB_INT(layer->n));

	for (; rc == DB_ROW; rc = db_step(st, e))
		strs_add(ret, db_text(st, 0));
	return rc;
}

int outgoing_sources(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
		     struct err *e)
{
	auto_free char *path = xasprintf("%lld/" SOURCE, (long long)layer->n);
	auto_buf noted = BUF_INIT(LIMIT_IMAGE_REF);

	if (file_read_at(o->store->layers_fd, path, &noted) == 0)
		strs_add(ret, buf_text(&noted));
	return sources_named(o, layer, ret, e);
}

int outgoing_done(struct outgoing *o, const struct outgoing_item *item, const char *name,
		  const char *manifest, const char *index, struct err *e)
{
	const struct outgoing_image *image = &item->images.v[item->visible];
	char digest[DIGEST_TEXT_LEN + 1], top[DIGEST_TEXT_LEN + 1], id[DIGEST_TEXT_LEN + 1];
	auto_free char *by_digest = NULL;
	const struct ingest_image again = {
		.id = image->id,
		.config_text = image->config,
		.config_n = strlen(image->config),
		.manifest_digest = digest,
		.manifest_text = manifest,
		.manifest_n = strlen(manifest),
		.index = index,
		.names = &(struct strs){&by_digest, 1},
		.layer = image->layers.n ? image->layers.v[image->layers.n - 1].n : LAYER_EMPTY,
	};

	if (image_id(o->store, image->id, id, NULL) < 0)
		return 0;
	digest_of(manifest, again.manifest_n, digest);
	if (index)
		digest_of(index, strlen(index), top);
	by_digest = xasprintf("%s@%s", name, index ? top : digest);
	return ingest_publish(o->in, &again, 1, e);
}
