/*
 * Creating a layer's files safely from an untrusted tar.
 *
 * This layer's symbolic links in a member's parent path are resolved here, with the layer as the
 * root. The kernel then looks up the result beneath the root without following any link, so nothing
 * is ever opened, changed or removed through one. Whiteouts are converted to their overlayfs form.
 * No other process may modify the directory meanwhile.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/table/table.h"
#include "base/tar/tar.h"

struct tree {
	int root;                  /* borrowed */
	const struct strs *lowers; /* directories of the lower layers, topmost first; borrowed */
	int parent;                /* the most recently opened directory, or -1 */
	struct buf parent_path;    /* its path, "" for the root */
	struct buf dir_times;      /* directory mtimes, applied by tree_finish() */
	struct buf whiteout_dirs;  /* directories with whiteouts, checked by tree_finish() */
	bool replaced;             /* a member has overwritten an earlier one */
};

/*
 * The metadata common to all file types. The ID -1 leaves the owner or group as it is. Of the
 * extended attributes, only those that tree_xattr_fd() allows are set.
 */
struct tree_meta {
	uid_t uid;
	gid_t gid;
	mode_t mode; /* permissions, including setuid, setgid and sticky */
	struct timespec mtime;
	const struct tar_xattr *xattrs;
	size_t n_xattrs;
};

/* Returns the time that a member gets on disk. As in Docker, one that Go cannot set is 1970. */
struct timespec tree_mtime(struct timespec mtime, bool symlink);

/* Initialises `t`, and gives the root directory the owner root:root and the mode 0755. */
int tree_init(struct tree *t, int root, const struct strs *lowers, struct err *e);
void tree_done(struct tree *t);

/*
 * Normalises a member's name for the other functions: no leading "/", and no empty, "." or ".."
 * components. The root is "", and is its own parent. Returns -EINVAL if the name is too deep or too
 * long.
 */
int tree_path(const char *name, struct buf *ret, struct err *e);
/*
 * Resolves this layer's symbolic links in all but the last component of `path`. The result stays
 * inside the layer. Call this before passing a path to the functions below, which do not accept the
 * root. Returns -EINVAL for a link loop.
 */
int tree_resolve(struct tree *t, struct buf *path, struct err *e);

/*
 * These replace an earlier member at `path`, except that tree_dir() keeps a directory. Missing
 * parents are created with the owner root:root and the mode 0755, whatever the lower layers have.
 */
int tree_dir(struct tree *t, const char *path, const struct tree_meta *meta, struct err *e);
int tree_symlink(struct tree *t, const char *path, const char *target, const struct tree_meta *meta,
		 struct err *e);
/* Links to an earlier member of this layer, and applies `meta` to that file. */
int tree_hardlink(struct tree *t, const char *path, const char *target,
		  const struct tree_meta *meta, struct err *e);
/* Creates a special file. `type` is S_IFCHR, S_IFBLK or S_IFIFO. */
int tree_node(struct tree *t, const char *path, mode_t type, dev_t device,
	      const struct tree_meta *meta, struct err *e);
/*
 * Creates an empty file and opens it for writing. After writing, call tree_file_own() to set the
 * owner, extended attributes and mode. Then tree_file_end() sets the times and closes the file.
 */
int tree_file(struct tree *t, const char *path, int *ret_fd, struct err *e);
int tree_file_own(const char *path, int fd, const struct tree_meta *meta, struct err *e);
int tree_file_end(const char *path, int fd, const struct tree_meta *meta, struct err *e);

/* Hides `path` in the lower layers. A file of this layer at `path` is kept. */
int tree_whiteout(struct tree *t, const char *path, struct err *e);
/* Hides everything that the lower layers have in the directory `path`. */
int tree_opaque(struct tree *t, const char *path, struct err *e);

/*
 * Sets an extended attribute if images may set it: user.*, security.capability or
 * system.posix_acl_*. Others are ignored, in particular trusted.*, which controls overlayfs.
 */
int tree_xattr_fd(int fd, const char *path, const char *name, const void *value, size_t n,
		  struct err *e);

/* Finalises the whiteouts, and then sets the directory mtimes. Call this last. */
int tree_finish(struct tree *t, struct err *e);
