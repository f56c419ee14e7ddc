/*
 * Low-level helpers of tree.h. The code that reads layers and snapshots uses some of them too.
 */
#pragma once

#include <sys/stat.h>

#include "runtime/image/layer/tree.h"

/*
 * Opens `path` beneath `dirfd` without following links or crossing mounts. Returns a descriptor or
 * -errno.
 */
int tree_open_below(int dirfd, const char *path, int flags);
/* Returns whether images may have this extended attribute. */
bool tree_xattr_allowed(const char *name);
/* Returns whether the file is an overlayfs whiteout. */
bool tree_is_whiteout(const struct stat *st);

/*
 * Looks up `path` in the lower layers, honouring opaque directories of this layer. Returns an
 * O_PATH descriptor (of a link itself, not its target), -ENOENT or another -errno.
 */
int tree_lookup_lower(const struct tree *t, const char *path);

/* Opens the first `n` bytes of `path` as t->parent. Fails if this layer lacks that directory. */
int tree_enter_known(struct tree *t, const char *path, size_t n);
/* Like tree_enter_known(), but creates missing directories. */
int tree_enter(struct tree *t, const char *path, size_t n, struct err *e);
/* Opens the parent of `path` as t->parent, and points `*ret_name` at the last component. */
int tree_parent(struct tree *t, const char *path, const char **ret_name, struct err *e);
/* Closes the cached t->parent. */
void tree_forget_parent(struct tree *t);

/*
 * Frees `name` in t->parent for a new member. If `dir` is set, an existing directory is kept, and
 * the result is 1. Otherwise returns 0 or -errno.
 */
int tree_claim(struct tree *t, const char *name, const char *path, bool dir, struct err *e);

#define TREE_OPAQUE_XATTR "trusted.overlay.opaque"
int tree_set_opaque(int fd, const char *path, struct err *e);
bool tree_is_opaque(int fd);
/* Removes the whiteouts that hide nothing, once all members exist. */
int tree_whiteouts_prune(struct tree *t, struct err *e);
