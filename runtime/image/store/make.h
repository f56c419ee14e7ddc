/*
 * New images out of files: a root file system that is imported, or what a container has written
 * over its image. Made for pool threads; called by the agent.
 */
#pragma once

#include "runtime/image/format/config.h"
#include "runtime/image/store/store.h"

struct image_make {
	/*
	 * The tar of the new layer, plain or compressed by gzip, bzip2, xz or zstd, read from its
	 * start; -1 for no layer.
	 */
	int layer;
	const struct strs *below; /* diff ids of layers that are kept, from the bottom; or NULL */
	struct image_config *config; /* all but rootfs, which is filled in */
	const char *name;            /* or NULL */
};

/*
 * The image is there whole, with its name, or not at all; its id is in `ret`. A name that is taken
 * moves. Errors as image_load(); -ENOENT when a layer below is not there.
 */
int image_make(struct image_store *store, const struct image_make *make,
	       char ret[DIGEST_TEXT_LEN + 1], struct err *e);
