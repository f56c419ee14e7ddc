/*
 * Listing a directory across stacked layers, as overlayfs would show it.
 *
 * This allows a container's files to be read without a mount. A root is the top directory of one
 * layer.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/limits/image.h"

#define MERGED_ROOTS (LIMIT_IMAGE_LAYERS + 2) /* with the writable layer and the init layer */

/* The indexes of the roots that contribute to a directory, topmost first. */
struct merged_view {
	unsigned char root[MERGED_ROOTS];
	size_t n;
};

struct merged_name {
	char *name;
	unsigned char root;        /* the root that provides the file */
	bool whiteout;             /* it is a whiteout */
	struct merged_view *below; /* the view of a directory; otherwise NULL */
};
struct merged_names {
	struct merged_name *v;
	size_t n;
};

/*
 * Lists the directory `path` ("" for the top), sorted by name. Includes whiteouts only if
 * `whiteouts` is set. `*ret_opaque`, unless NULL, is set if the topmost directory is opaque. A
 * directory that was removed concurrently is listed as empty.
 */
int merged_read(const int *roots, const struct merged_view *view, const char *path, bool whiteouts,
		struct merged_names *ret, bool *ret_opaque, struct err *e);
void merged_names_done(struct merged_names *names);
