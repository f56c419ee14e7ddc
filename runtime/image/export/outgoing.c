/*
 * Preparing images for a push. See outgoing.h.
 */
#include "runtime/image/export/outgoing.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/layer/pack.h"
#include "runtime/image/export/save_impl.h"

#define PACKED "packed" /* in a layer's directory: "DIGEST SIZE KIND" of the pushed blob */
#define SOURCES_MAX "64"

struct outgoing {
	struct image_store *store;
	struct saved_images found;
	LIST_OF(struct outgoing_image) images; /* their strings are borrowed from `found` */
	struct ingest *folder;                 /* holds the temporary compressed layers */
};

int outgoing_open(struct image_store *store, const char *name, struct outgoing **ret, struct err *e)
{
	struct outgoing *o = xcalloc(1, sizeof *o);
	char *one = (char *)(uintptr_t)name;
	const struct strs names = {&one, 1};
	int rc = saved_images_find(store, &names, NULL, &o->found, e);

	o->store = store;
	if (rc == 0)
		rc = ingest_open(store, &o->folder, e);
	if (rc < 0) {
		outgoing_close(o);
		return rc;
	}
	LIST_EACH (image, &o->found.list) {
		struct outgoing_image *out = LIST_ADD(&o->images);

		*out = (struct outgoing_image){.id = image->id,
					       .names = image->names,
					       .config = image->config,
					       .config_n = image->config_n,
					       .manifest = image->manifest,
					       .manifest_n = image->manifest_n};
		LIST_EACH (layer, &image->layers) {
			struct outgoing_layer *l = LIST_ADD(&out->layers);

			l->n = layer->n;
			memcpy(l->diff_id, layer->diff_id, sizeof l->diff_id);
		}
	}
	*ret = o;
	return 0;
}

void outgoing_close(struct outgoing *o)
{
	LIST_EACH (image, &o->images)
		free(image->layers.v);
	free(o->images.v);
	if (o->folder)
		ingest_close(o->folder);
	saved_images_done(o->store, &o->found);
	free(o);
}

const struct outgoing_image *outgoing_images(const struct outgoing *o, size_t *ret_n)
{
	*ret_n = o->images.n;
	return o->images.v;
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
	ret->zstd = strcmp(kind, "zstd") == 0;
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
			  blob->zstd ? "zstd" : "gzip");

	if (file_write_passing(ingest_dir(o->folder), blob->digest, text, strlen(text), 0600) == 0)
		(void)renameat(ingest_dir(o->folder), blob->digest, dir, PACKED);
}

bool outgoing_blob_known(struct outgoing *o, const struct outgoing_layer *layer,
			 struct outgoing_blob *ret)
{
	auto_close int dir = outgoing_layer_dir(o, layer, NULL);

	*ret = (struct outgoing_blob){.fd = -1};
	return dir >= 0 && packed_read(dir, ret) == 0;
}

/* Compresses the layer into an unlinked temporary file. */
static int outgoing_pack(struct outgoing *o, int dir, const struct outgoing_layer *layer,
			 struct outgoing_blob *ret, struct err *e)
{
	struct layer_stored packed;
	auto_close int fd = -1;
	char name[LAYER_NAME_MAX];
	int rc;

	store_layer_name(layer->n, name);
	fd = openat(ingest_dir(o->folder), name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_sys(e, "cannot create a file for the compressed layer");
	(void)unlinkat(ingest_dir(o->folder), name, 0);
	rc = layer_pack(dir, layer->diff_id, fd, &packed, e);
	if (rc < 0)
		return rc;
	memcpy(ret->digest, packed.digest, sizeof ret->digest);
	ret->size = packed.size;
	ret->fd = TAKE_FD(fd);
	return 0;
}

int outgoing_blob_open(struct outgoing *o, const struct outgoing_layer *layer,
		       struct outgoing_blob *ret, struct err *e)
{
	auto_close int dir = outgoing_layer_dir(o, layer, e);
	struct layer_stored stored;
	int rc;

	*ret = (struct outgoing_blob){.fd = -1};
	if (dir < 0)
		return dir;
	rc = layer_stored(dir, layer->diff_id, &stored, e);
	if (rc < 0)
		return rc;
	if (*stored.compression) {
		memcpy(ret->digest, stored.digest, sizeof ret->digest);
		ret->size = stored.size;
		ret->zstd = strcmp(stored.compression, "zstd") == 0;
		ret->fd = openat(dir, "blob", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
		if (ret->fd < 0)
			return err_sys(e, "cannot open the blob of layer %s", layer->diff_id);
	} else {
		rc = outgoing_pack(o, dir, layer, ret, e);
	}
	if (rc == 0)
		packed_write(o, dir, ret);
	return rc;
}

/* ---- Names ---- */

int outgoing_sources(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
		     struct err *e)
{
	auto_store_lock *held = store_lock(o->store);
	auto_stmt *st = NULL;
	int rc = db_prepare(held->db,
			    "WITH RECURSIVE above (n) AS (SELECT ?1 UNION SELECT layers.n FROM"
			    " layers JOIN above ON layers.parent = above.n)"
			    " SELECT ref FROM names JOIN images ON names.image = images.id"
			    " WHERE images.layer IN above"
			    " ORDER BY by_digest DESC LIMIT " SOURCES_MAX,
			    &st, e);

	if (rc < 0)
		return rc;
	db_bind_int(st, 1, layer->n);
	while ((rc = db_step(st, e)) == DB_ROW)
		strs_add(ret, db_text(st, 0));
	return rc;
}

int outgoing_done(struct outgoing *o, const struct outgoing_image *image, const char *name,
		  const char *digest, const char *manifest, size_t n, struct err *e)
{
	struct ingest_image again = {.id = image->id,
				     .config_text = image->config,
				     .config_n = image->config_n,
				     .manifest_digest = digest,
				     .manifest_text = manifest,
				     .manifest_n = n};
	struct strs names = {0};
	auto_free char *by_digest = xasprintf("%s@%s", name, digest);
	char id[DIGEST_TEXT_LEN + 1];
	int rc;

	if (image_id(o->store, image->id, id, NULL) < 0)
		return 0;
	strs_add(&names, by_digest);
	again.names = &names;
	again.layer = image->layers.n ? image->layers.v[image->layers.n - 1].n : LAYER_EMPTY;
	rc = ingest_publish(o->folder, &again, 1, e);
	strs_done(&names);
	return rc;
}
