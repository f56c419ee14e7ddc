/*
 * The folders of layers that lie over each other, as overlayfs shows them: which names there are,
 * and whose each is. Used by who reads a container's files without a mount.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/limits/image.h"

#define MERGED_ROOTS (LIMIT_IMAGE_LAYERS + 1) /* a container's own layer is the first one */

/* Which of the roots have a part in a folder, top-most first. */
struct merged_view {
	unsigned char root[MERGED_ROOTS];
	size_t n;
};

struct merged_name {
	char *name;
	unsigned char root;        /* whose it is */
	bool gone;                 /* a whiteout */
	struct merged_view *below; /* a folder's, else NULL */
};
struct merged_names {
	struct merged_name *v;
	size_t n;
};

/*
 * The names in the folder `path` ("" for the roots themselves), sorted. Whiteouts are among them
 * with `whiteouts`. `ret_opaque` (may be NULL): the top-most one hides all that is below it. A
 * folder that has gone meanwhile is empty.
 */
int merged_read(const int *roots, const struct merged_view *view, const char *path, bool whiteouts,
		struct merged_names *ret, bool *ret_opaque, struct err *e);
void merged_names_done(struct merged_names *names);
