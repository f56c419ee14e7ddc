/*
 * Preparing images for a push.
 *
 * A layer that arrived compressed is pushed unchanged. Any other layer is compressed on demand, and
 * the resulting digest is cached, so that a later push can ask the registry for it without
 * compressing again. All calls block on the disk.
 */
#pragma once

#include "runtime/image/store/store.h"

struct outgoing_layer {
	int64_t n;
	char diff_id[DIGEST_TEXT_LEN + 1];
};

struct outgoing_image {
	char *id;
	struct strs names; /* full references with tags */
	char *config;
	size_t config_n;
	char *manifest; /* the stored manifest, or NULL */
	size_t manifest_n;
	LIST_OF(struct outgoing_layer) layers; /* bottom first */
};

struct outgoing;

/*
 * Finds the image with the tag `name` or, if `name` has no tag, all images of the repository.
 * Returns -ENOENT if there are none. Their layers are pinned until outgoing_close().
 */
int outgoing_open(struct image_store *store, const char *name, struct outgoing **ret,
		  struct err *e);
void outgoing_close(struct outgoing *o);
/* Returns the images, which are valid until outgoing_close(). */
const struct outgoing_image *outgoing_images(const struct outgoing *o, size_t *ret_n);

/* A layer in compressed form. */
struct outgoing_blob {
	char digest[DIGEST_TEXT_LEN + 1];
	uint64_t size;
	bool zstd; /* false: gzip */
	int fd;    /* -1 if only the digest and size are known */
};
/* Looks up the digest and size cached by an earlier push. Returns false if there are none. */
bool outgoing_blob_known(struct outgoing *o, const struct outgoing_layer *layer,
			 struct outgoing_blob *ret);
/* Opens the blob, compressing the layer if necessary. The caller closes `ret->fd`. */
int outgoing_blob_open(struct outgoing *o, const struct outgoing_layer *layer,
		       struct outgoing_blob *ret, struct err *e);

/* Lists the full names of images with this layer, as candidates for a cross-repository mount. */
int outgoing_sources(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
		     struct err *e);

/*
 * Records the digest and manifest with which the image was pushed to the repository `name`. Does
 * nothing if the image was removed meanwhile.
 */
int outgoing_done(struct outgoing *o, const struct outgoing_image *image, const char *name,
		  const char *digest, const char *manifest, size_t n, struct err *e);
