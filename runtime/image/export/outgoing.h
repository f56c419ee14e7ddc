/*
 * Images on their way to a registry: which there are under a name, and their layers as blobs. A
 * layer that came compressed goes out as it came. Another is compressed when it is needed, and its
 * digest is written down beside it, so that a registry can be asked for it without doing so again.
 * Blocks on the disk: for threads that may. Used by who pushes.
 */
#pragma once

#include "runtime/image/store/store.h"

struct outgoing_layer {
	int64_t n;
	char diff_id[DIGEST_TEXT_LEN + 1];
};

struct outgoing_image {
	char *id;
	struct strs names; /* whole, with tags */
	char *config;
	size_t config_n;
	char *manifest; /* as it came, or NULL */
	size_t manifest_n;
	LIST_OF(struct outgoing_layer) layers; /* from the bottom; they stay until the end */
};

struct outgoing;

/*
 * `name`: one tag, or all of a repository where it has none. -ENOENT for none. Layers stay until
 * outgoing_close().
 */
int outgoing_open(struct image_store *store, const char *name, struct outgoing **ret,
		  struct err *e);
void outgoing_close(struct outgoing *o);
const struct outgoing_image *outgoing_images(const struct outgoing *o, size_t *ret_n);

/* A layer as it goes out. */
struct outgoing_blob {
	char digest[DIGEST_TEXT_LEN + 1];
	uint64_t size;
	bool zstd; /* else gzip */
	int fd;    /* -1: not made yet */
};
/* Whether it is known without work, as it was sent before or came so. `fd` is -1 then. */
bool outgoing_blob_known(struct outgoing *o, const struct outgoing_layer *layer,
			 struct outgoing_blob *ret);
/* The blob itself, which the caller closes. */
int outgoing_blob_open(struct outgoing *o, const struct outgoing_layer *layer,
		       struct outgoing_blob *ret, struct err *e);

/* Whole names of images that have the layer, where other registries may have it from. */
int outgoing_sources(struct outgoing *o, const struct outgoing_layer *layer, struct strs *ret,
		     struct err *e);

/*
 * Notes under which digest the registry has the image now, and with which manifest. Nothing happens
 * for one that was removed meanwhile.
 */
int outgoing_done(struct outgoing *o, const struct outgoing_image *image, const char *name,
		  const char *digest, const char *manifest, size_t n, struct err *e);
