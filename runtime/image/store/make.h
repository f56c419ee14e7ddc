/*
 * Creating an image from a tar, for `docker import` and `docker commit`.
 *
 * The tar is a whole root file system or a container's writable layer. The agent calls this on the
 * thread pool.
 */
#pragma once

#include "runtime/image/format/config.h"
#include "runtime/image/store/store.h"

struct image_make {
	/*
	 * A descriptor of the new layer's tar, or -1 for no new layer. The tar is read from offset
	 * 0 and may be compressed with gzip, bzip2, xz or zstd.
	 */
	int layer;
	const struct strs *below;    /* diff IDs of the base layers, bottom first; or NULL */
	struct image_config *config; /* image_make() fills in its rootfs */
	const char *name;            /* or NULL */
};

/*
 * Creates and names the image atomically, and writes its ID to `ret`. An existing name moves to the
 * new image. Errors as for image_load(), and -ENOENT if a base layer is missing.
 */
int image_make(struct image_store *store, const struct image_make *make,
	       char ret[DIGEST_TEXT_LEN + 1], struct err *e);
