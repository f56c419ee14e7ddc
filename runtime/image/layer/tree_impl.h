/*
 * Low-level helpers of tree.h. The code that reads layers and snapshots uses some of them too.
 */
#pragma once

#include <sys/stat.h>

#include "base/cancel.h"
#include "runtime/image/layer/tree.h"

/*
 * Returns whether images may have this extended attribute: user.*, security.capability or
 * system.posix_acl_*. In particular, trusted.* would control overlayfs.
 */
bool tree_xattr_allowed(const char *name);
/* Copies a file with content_copy_file(). Fails before the disk is full, or when cancelled. */
int tree_copy_content(int in, int out, const struct stat *st, bool share, struct cancel *cancel);
/* Returns whether the file is an overlayfs whiteout. */
bool tree_is_whiteout(const struct stat *st);

/*
 * Looks up `path` in the lower layers, honouring opaque directories of this layer. Returns an
 * O_PATH descriptor (of a link itself, not its target), -ENOENT or another -errno.
 */
int tree_lookup_lower(const struct tree *t, const char *path);

/* Opens the first `n` bytes of `path` as t->parent, and creates missing directories. */
int tree_enter(struct tree *t, const char *path, size_t n, struct err *e);
/* Opens the parent of `path` as t->parent, and returns the target for its last component. */
int tree_target(struct tree *t, const char *path, struct create_target *ret, struct err *e);

/* overlayfs' form of a whiteout is the character device 0:0. */
#define TREE_WHITEOUT (&(const struct file_meta){.mode = S_IFCHR})
#define TREE_OPAQUE_XATTR "trusted.overlay.opaque"
int tree_set_opaque(int fd, const char *path, struct err *e);
/* Returns 1 if the directory is opaque, 0 if not, or -errno. */
int tree_is_opaque(int fd);
