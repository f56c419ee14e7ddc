/*
 * Safe path resolution inside a container's root.
 *
 * The runtime and the engine must open every path that a container could have modified through
 * these functions. They use openat2(RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS) on a descriptor of the
 * root, so no symlink can escape it. They return a descriptor or -errno.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

enum path_flags {
	PATH_NO_LINKS = 1, /* reject symlinks in every component, including the last */
	PATH_BENEATH = 2,  /* fail with -EXDEV where ".." or a symlink would leave the root */
};

/* Opens `path` inside `root_fd` with the open(2) `flags` and O_CLOEXEC. */
int path_open(int root_fd, const char *path, int flags, unsigned int path_flags);
/* Opens the directory `path` with O_PATH, creating it and its parents (0755) if needed. */
int path_make_dir(int root_fd, const char *path, unsigned int path_flags);
/* Opens the file `path` with O_PATH, creating it empty (0644) and its parents if needed. */
int path_make_file(int root_fd, const char *path, unsigned int path_flags);
/*
 * Opens the parent directory of `path`, creating it if needed, and copies the last component to
 * `ret_name` (256 bytes). Returns -EINVAL if that component is missing, too long or "..".
 */
int path_open_parent(int root_fd, const char *path, unsigned int path_flags, char *ret_name);
