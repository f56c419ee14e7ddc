/*
 * An image as one host describes it to another, and its layers in the form in which they are kept.
 * An offer proves itself: from the digest that was asked for, over index and manifest, to the
 * configuration, which has the digest of each layer's tar. Knows no network. Blocks on the disk:
 * for threads that may. Used by who pulls, and by who sends images to other nodes.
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
	char *manifest; /* NULL: it came without one */
	char *index;    /* what its digest stands for, unless that is the manifest */
	LIST_OF(struct offer_blob) layers; /* from the bottom; not always those of the manifest */
};
extern const struct table image_offer_table;

#define OFFER_MAX (4 * LIMIT_IMAGE_CONFIG) /* bytes of one in binary form */

/* Which image is wanted. */
struct offer_request {
	const char *ref;
	const char *digest; /* of its index, manifest or configuration; NULL: any */
	const char *platform;
};

/* Whether it is the image that is wanted: 0, or -EBADMSG. Its layers are not looked at. */
int offer_prove(const struct image_offer *o, const struct offer_request *request, struct err *e);
/* Its configuration, if that and its layers fit each other; else -EINVAL. */
int offer_config(const struct image_offer *o, struct image_config *ret, struct err *e);

/*
 * The offer for an image of the store, without layers. -ENOENT when there is none that proves to be
 * the one wanted. `ret_created_ns` may be NULL.
 */
int offer_find(struct image_store *store, const struct offer_request *request,
	       struct image_offer *ret, int64_t *ret_created_ns, struct err *e);
/* Names the layers that the store has as it has them. Others stay as the offer names them. */
int offer_layers_find(struct image_store *store, struct image_offer *o, struct err *e);

/*
 * Layer `at` of an offer, from byte `from` on. -ENOENT when the store lacks it, -ENODATA when it
 * has it with another digest. The layer stays until offer_layer_close().
 */
struct offer_layer;
int offer_layer_open(struct image_store *store, const struct image_offer *o, size_t at,
		     const char *digest, uint64_t from, struct offer_layer **ret, struct err *e);
/* Fills `p` as far as there are bytes: their number, 0 at the end. Who takes them checks them. */
ssize_t offer_layer_read(struct offer_layer *l, void *p, size_t max, struct err *e);
void offer_layer_close(struct offer_layer *l);
