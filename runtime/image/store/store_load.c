/*
 * Loading archives into the store. See store.h.
 */
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/image/archive/manifest.h"
#include "runtime/image/store/store_impl.h"

static const struct field image_loaded_fields[] = {
	FIELD_STRS(struct image_loaded, 0, names, "Names", 0),
	FIELD_STRS(struct image_loaded, 0, ids, "Ids", 0),
	FIELD_STRMAP(struct image_loaded, 0, moved, "Moved", 0),
};
TABLE_DEFINE(image_loaded, image_loaded_fields);

/* Unpacks the image's missing layers, and sets `*ret_layer` to its top layer. */
static int load_layers(struct ingest *in, int fd, const struct image_load_options *options,
		       const struct archive_image *image, int64_t *ret_layer, struct err *e)
{
	const struct strs *diff_ids = &image->config.rootfs.diff_ids;
	auto_free struct ingest_layer *layers = xcalloc(diff_ids->n + 1, sizeof *layers);
	CLEANUP(strs_done) struct strs chains = {0};
	char chain[DIGEST_TEXT_LEN + 1] = "";

	for (size_t i = 0; i < diff_ids->n; i++) {
		ingest_chain(chain, diff_ids->v[i]);
		strs_add(&chains, chain);
		layers[i].chain = chains.v[i];
		layers[i].diff_id = diff_ids->v[i];
		layers[i].blob = (struct ingest_blob){
			.dir = ingest_dir(in),
			.file = *image->layers[i]->file ? image->layers[i]->file : NULL,
			.fd = fd,
			.start = image->layers[i]->start,
			.size = image->layers[i]->size,
			.digest = image->layers[i]->digest,
			.progress = options ? options->progress : NULL,
			.progress_arg = options ? options->progress_arg : NULL,
		};
	}
	return ingest_layers(in, LAYER_EMPTY, layers, diff_ids->n, ret_layer, e);
}

/* Reports the image. Call it before the image is published, while its names have not moved. */
static void load_report(struct image_store *store, const struct archive_image *image,
			struct image_loaded *ret)
{
	char before[DIGEST_TEXT_LEN + 1];

	STRS_EACH (name, &image->names) {
		auto_ref ref = {0};
		auto_free char *shown = NULL;

		if (image_ref_parse(name, &ref, NULL) < 0)
			continue;
		shown = image_ref_familiar(&ref);
		strs_add(&ret->names, shown);
		if (image_id(store, name, before, NULL) == 0 && strcmp(before, image->id) != 0)
			strmap_set(&ret->moved, shown, before);
	}
	if (image->names.n == 0)
		strs_add(&ret->ids, image->id);
}

static int load_images(struct image_store *store, struct ingest *in, int fd,
		       const struct image_load_options *options,
		       const struct archive_images *images, struct image_loaded *ret, struct err *e)
{
	auto_free struct ingest_image *v = xcalloc(images->images.n, sizeof *v);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < images->images.n; i++) {
		const struct archive_image *image = &images->images.v[i];

		v[i] = (struct ingest_image){.id = image->id,
					     .config_text = image->config_text,
					     .config_n = image->config_n,
					     .created_ns = image->config.created_ns,
					     .manifest_digest = image->manifest_digest,
					     .manifest_text = image->manifest_text,
					     .manifest_n = image->manifest_n,
					     .names = &image->names};
		rc = load_layers(in, fd, options, image, &v[i].layer, e);
	}
	if (rc == 0 && options && options->scratch && ftruncate(fd, 0) < 0)
		return err_sys(e, "cannot truncate the temporary copy of the archive");
	for (size_t i = 0; rc == 0 && i < images->images.n; i++)
		load_report(store, &images->images.v[i], ret);
	return rc < 0 ? rc : ingest_publish(in, v, images->images.n, e);
}

static int images_check_only(const struct archive_images *images, const char *id, struct err *e)
{
	LIST_EACH (image, &images->images)
		if (strcmp(image->id, id) != 0 || image->names.n)
			return err_set(e, -EBADMSG,
				       "the archive has another image than %.19s, or a name for it",
				       id);
	return 0;
}

static int load_archive(struct image_store *store, struct ingest *in, int fd,
			const struct image_load_options *options, struct image_loaded *ret,
			struct err *e)
{
	struct archive_images images = {0};
	struct image_archive archive;
	int rc = image_archive_read(fd, ingest_dir(in), &archive, e);

	if (rc < 0)
		return rc;
	rc = archive_images_find(&archive, options ? options->platform : NULL, &images, e);
	if (rc == 0 && options && options->only)
		rc = images_check_only(&images, options->only, e);
	if (rc == 0)
		rc = load_images(store, in, fd, options, &images, ret, e);
	archive_images_done(&images);
	image_archive_done(&archive);
	return rc;
}

int image_load(struct image_store *store, int fd, const struct image_load_options *options,
	       struct image_loaded *ret, struct err *e)
{
	struct ingest *in;
	int rc = ingest_open(store, &in, e);

	*ret = (struct image_loaded){0};
	if (rc < 0)
		return rc;
	rc = load_archive(store, in, fd, options, ret, e);
	ingest_close(in);
	if (rc < 0)
		table_done(&image_loaded_table, ret);
	if (rc == -ENOSPC)
		return err_wrap(e, "no space left for the image in %s", store->root);
	return rc;
}
