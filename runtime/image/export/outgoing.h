/*
 * Preparing images for a push or an OCI layout.
 *
 * A layer that arrived compressed is sent unchanged. Any other layer is compressed on demand, and
 * the resulting digest is cached, so that a later push can ask the registry for it without
 * compressing again. All calls block on the disk.
 */
#pragma once

#include "runtime/image/store/store_built.h"

struct outgoing_layer {
	int64_t n;
	char diff_id[DIGEST_TEXT_LEN + 1];
};

struct outgoing_image {
	char id[DIGEST_TEXT_LEN + 1]; /* the digest of `config` */
	char *config;
	const char *config_type; /* its media type, or NULL for an image */
	char *manifest;          /* the stored manifest, or NULL */
	struct image_style style;
	LIST_OF(struct outgoing_layer) layers; /* bottom first */
};

/* What a tag refers to: one image, or an index of several. */
struct outgoing_item {
	struct strs names; /* full references with tags */
	LIST_OF(struct outgoing_image) images;
	size_t visible; /* the image that the store has under these names */
};

struct outgoing;

/*
 * Finds the item with the tag `name` or, if `name` has no tag, all items of the repository. Returns
 * -ENOENT if there are none. Their layers are pinned until outgoing_close().
 */
int outgoing_open(struct image_store *store, const char *name, struct outgoing **ret,
		  struct err *e);
/* Like outgoing_open(), for one item without names, of which the store needs only the layers. */
int outgoing_open_built(struct image_store *store, const struct built_images *images,
			struct outgoing **ret, struct err *e);

/* Something that has the form of an image, but unrelated layers and another configuration. */
struct outgoing_artifact {
	const char *config, *config_type; /* the type must outlive the result */
	const struct image_style *style;
	const struct strs *chains, *diff_ids; /* of each layer */
};
/* Like outgoing_open_built(). */
int outgoing_open_artifact(struct image_store *store, const struct outgoing_artifact *artifact,
			   struct outgoing **ret, struct err *e);

void outgoing_close(struct outgoing *o); /* accepts NULL */
/* Returns the items, which are valid until outgoing_close(). */
const struct outgoing_item *outgoing_items(const struct outgoing *o, size_t *ret_n);

/* A layer in the form in which it is sent. */
struct outgoing_blob {
	char digest[DIGEST_TEXT_LEN + 1];
	uint64_t size;
	enum layer_compression compression;
	int fd; /* -1 if only the digest and size are known */
};
/* Looks up the digest and size cached by an earlier push. Returns false if there are none. */
bool outgoing_blob_known(struct outgoing *o, const struct outgoing_layer *layer,
			 const struct image_style *style, struct outgoing_blob *ret);
/* Opens the blob, compressing the layer if necessary. The caller closes `ret->fd`. */
int outgoing_blob_open(struct outgoing *o, const struct outgoing_layer *layer,
		       const struct image_style *style, struct cancel *cancel,
		       struct outgoing_blob *ret, struct err *e);

/* Lists full names that have this layer, as candidates for a cross-repository mount. */
int outgoing_sources(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
		     struct err *e);
/* Records the repository that a pinned layer came from, if no image's name will show that. */
void outgoing_source_note(struct image_store *store, int64_t layer, const char *name);

/*
 * Records that the item was pushed to the repository `name`, with its visible image's manifest and
 * with `index`, which may be NULL. Does nothing if the store lacks that image.
 */
int outgoing_done(struct outgoing *o, const struct outgoing_item *item, const char *name,
		  const char *manifest, const char *index, struct err *e);
