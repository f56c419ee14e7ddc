/*
 * Creating a layer's files safely from an untrusted tar.
 *
 * This layer's symbolic links in a member's parent path are resolved here, with the layer as the
 * root. The kernel then looks up the result beneath the root without following any link, so nothing
 * is ever opened, changed or removed through one. Whiteouts are converted to their overlayfs form.
 * No other process may modify the directory meanwhile.
 */
#pragma once

#include "base/fs/below.h"
#include "base/fs/create.h"
#include "base/table/table.h"

struct tree {
	const struct strs *lowers; /* directories of the lower layers, topmost first; borrowed */
	struct parent_dir parent;  /* the root, and the most recently opened directory */
	struct buf dir_times;      /* directory mtimes, applied by tree_finish() */
	bool whiteouts;            /* a whiteout has been created */
	bool replaced;             /* a member has overwritten an earlier one */
	/* Marks a directory as opaque. Set this after tree_init() in order to create members. */
	int (*set_opaque)(void *arg, const char *path, struct err *e);
	void *arg;
};

/* The rules for the files of an image, which nothing else uses while they are created. */
extern const struct create_rules tree_rules;

/* Returns the time that a member gets on disk. As in Docker, one that Go cannot set is 1970. */
struct timespec tree_mtime(struct timespec mtime, bool symlink);

/*
 * Initialises `t`, and gives the root directory the owner root:root and the mode 0755. `lowers` may
 * be NULL, because only tree_lookup_lower() uses it.
 */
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
 * Creates a member. It replaces an earlier one at `path`, except that a directory keeps a
 * directory. Missing parents are created with the owner root:root and the mode 0755, whatever the
 * lower layers have. Returns 0 or -errno, but for a regular file a descriptor: the caller writes
 * the content, and then calls tree_set_meta().
 */
int tree_create(struct tree *t, const char *path, const struct file_meta *meta, struct err *e);
/* Links to an earlier member of this layer, and applies `meta` to that file. */
int tree_hardlink(struct tree *t, const char *path, const char *target,
		  const struct file_meta *meta, struct err *e);
/* Calls create_set_meta() for an open file of an image. */
int tree_set_meta(int fd, const char *path, const struct file_meta *meta, unsigned parts,
		  struct err *e);

/* Hides `path` in the lower layers. A file of this layer at `path` is kept. */
int tree_whiteout(struct tree *t, const char *path, struct err *e);
/* Hides everything that the lower layers have in the directory `path`. */
int tree_opaque(struct tree *t, const char *path, struct err *e);

/* Sets the directory mtimes. Call this after the last member. */
int tree_finish(struct tree *t, struct err *e);
/* Removes a finished tree's whiteouts that hide nothing in `lowers`, and preserves all times. */
int tree_prune_whiteouts(int root, const struct strs *lowers, struct err *e);
