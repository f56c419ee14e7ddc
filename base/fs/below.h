/*
 * Opening untrusted paths below a directory.
 *
 * The kernel resolves the whole path with openat2(). It refuses a path that leads out of the
 * directory. The path "" is the directory itself.
 */
#pragma once

#include "base/buf.h"

/*
 * Opens `path` on the mount of `root`, and follows no symbolic link. With O_PATH, the last
 * component may be one, which is opened itself. Returns a descriptor or -errno.
 */
int open_below(int root, const char *path, int flags);
/* Like open_below(), but enters other mounts, and never opens a symbolic link. */
int open_below_mounts(int root, const char *path, int flags);
/* Like open_below(), but follows the links that stay below `root`. Others give -EXDEV. */
int open_below_links(int root, const char *path, int flags);

/* Returns the length of a clean, relative path without its last component. */
size_t path_parent_len(const char *path);
/* Returns the last component of a clean, relative path. */
const char *path_last_name(const char *path);

/* The directory in which files are being created. It stays open while consecutive files use it. */
struct parent_dir {
	int root;                                           /* borrowed */
	int (*open)(int root, const char *path, int flags); /* such as open_below() */
	int flags;                                          /* O_PATH or O_RDONLY */
	int fd;                                             /* or -1 */
	char *path;
};

/* Returns whether the open directory is the first `n` bytes of `path`. */
bool parent_dir_is(const struct parent_dir *p, const char *path, size_t n);
/* Opens the first `n` bytes of `path`. Returns 0, or -errno and keeps the previous directory. */
int parent_dir_open(struct parent_dir *p, const char *path, size_t n);
void parent_dir_close(struct parent_dir *p);

/* The names in a directory, in byte order, without "." and "..". */
struct dir_names {
	char **v;
	size_t n;
	struct buf text; /* each name ends with a NUL */
};

/*
 * Lists the directory `dir`, which may be an O_PATH descriptor. One that has been removed is empty.
 * Returns -EMSGSIZE if the names exceed `max_bytes`, or another -errno. Call dir_names_done() in
 * either case.
 */
int dir_names_read(int dir, size_t max_bytes, struct dir_names *ret);
void dir_names_done(struct dir_names *names);
#define auto_dir_names CLEANUP(dir_names_done) struct dir_names
