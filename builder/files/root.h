/*
 * Paths inside the root of a source or a destination.
 *
 * A real path is relative to the root, is clean, and has no symbolic link in it. The root's own is
 * "". Real paths are opened with RESOLVE_NO_SYMLINKS, so even a wrong one cannot leave the root.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

struct files_owner {
	bool set;
	bool unknown; /* the image lacks the name of the user or group */
	uid_t uid;
	gid_t gid;
};

/* Joins two relative paths, of which either may be "". The caller frees the result. */
char *root_join(const char *dir, const char *name);
/* Returns `path` relative to the root, with "." and ".." removed. The caller frees it. */
char *root_clean(const char *path);
/* Returns a copy of all but the last component of a clean path, and points `*ret_name` at that. */
char *root_split(const char *path, const char **ret_name);

/*
 * Returns the real path of `path`, which need not exist. Links are followed as if `root` were "/",
 * even dangling ones. The caller frees `*ret`.
 */
int root_resolve(int root, const char *path, char **ret, struct err *e);
/* Opens a real path. Returns a descriptor or -errno. */
int root_open(int root, const char *real, int flags);
/* Creates what is missing of the directory at a real path, with `mode`, for `owner`. */
int root_make_dir(int root, const char *real, mode_t mode, const struct files_owner *owner,
		  struct err *e);

/*
 * Resolves "user[:group]", which may be NULL. Without a group, a name gets its primary group and a
 * number gets the same number. An unknown name gives root, and sets `ret->unknown`.
 */
int root_owner(int root, const char *text, struct files_owner *ret, struct err *e);
