/*
 * Digests that another engine has verified.
 *
 * `docker save` leaves out the registry's manifest, so a loaded image has no digest, and a service
 * that is pinned to one would need the registry. The store can record the digest on the caller's
 * word. It cannot prove it, so it does not offer the image to other nodes under that name.
 */
#pragma once

#include "runtime/image/store/store.h"

/*
 * Gives the image `source` the name `target`, which is REPOSITORY@DIGEST. Returns -EEXIST if that
 * is the name of another image.
 */
int image_add_digest(struct image_store *store, const char *source, const char *target,
		     struct err *e);
