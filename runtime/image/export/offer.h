/*
 * Offering an image to another node.
 *
 * An offer holds an image's metadata and lists its layers in their stored form. The receiver need
 * not trust the sender, because digests link the requested digest to the index, the manifest, the
 * configuration and each layer's tar. There is no networking here, but the calls may block on the
 * disk.
 */
#pragma once

#include <sys/types.h>

#include "base/limits/image.h"
#include "runtime/image/store/store.h"

struct offer_blob {
	char *digest;
	int64_t size;
};

struct image_offer {
	char *config;
	char *manifest;                    /* NULL if the image has none */
	char *index;                       /* set if the requested digest is that of an index */
	LIST_OF(struct offer_blob) layers; /* bottom first; may differ from the manifest's */
};
extern const struct table image_offer_table;

#define OFFER_MAX (4 * LIMIT_IMAGE_CONFIG) /* maximum bytes of an encoded offer */

/* The requested image. */
struct offer_request {
	const char *ref;
	const char *digest; /* of its index, manifest or configuration; NULL for any */
	const char *platform;
};

/* Verifies that the offer is for the requested image. Returns 0 or -EBADMSG. Ignores the layers. */
int offer_prove(const struct image_offer *o, const struct offer_request *request, struct err *e);
/*
 * Parses the offer's configuration and checks the layer list against it. Returns -EINVAL if they do
 * not match. Free `ret` with table_done().
 */
int offer_config(const struct image_offer *o, struct image_config *ret, struct err *e);

/*
 * Builds the offer for a stored image, without its layers. Returns -ENOENT if no image satisfies
 * the request. `ret_created_ns` may be NULL. Free `ret` with table_done().
 */
int offer_find(struct image_store *store, const struct offer_request *request,
	       struct image_offer *ret, int64_t *ret_created_ns, struct err *e);
/* Sets the offer's layers to their stored form. Entries for missing layers are left unchanged. */
int offer_layers_find(struct image_store *store, struct image_offer *o, struct err *e);

/* A reader for one layer in its stored form. */
struct offer_layer;
/*
 * Opens layer `at` of the offer at offset `from`, and pins it until offer_layer_close(). Returns
 * -ENOENT if the store lacks it, or -ENODATA if its stored form has another digest.
 */
int offer_layer_open(struct image_store *store, const struct image_offer *o, size_t at,
		     const char *digest, uint64_t from, struct offer_layer **ret, struct err *e);
/* Reads up to `max` bytes. Returns their number, or 0 at the end. The receiver verifies them. */
ssize_t offer_layer_read(struct offer_layer *l, void *p, size_t max, struct err *e);
void offer_layer_close(struct offer_layer *l);
