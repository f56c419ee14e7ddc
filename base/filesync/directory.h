/*
 * Access to the directories that are sent and received.
 */
#pragma once

#include "base/buf.h"

/*
 * Opens `path`, or `root` itself for "", without following any symbolic link. Returns a descriptor
 * or -errno.
 */
int sync_open(int root, const char *path, int flags);

/* The names in a directory, sorted, without "." and "..". */
struct sync_names {
	char **v;
	size_t n;
	struct buf text;
};
/* Reads the rest of the directory `fd`. Returns 0 or -errno. Free `ret` in either case. */
int sync_names_read(int fd, struct sync_names *ret);
void sync_names_done(struct sync_names *names);
#define auto_sync_names CLEANUP(sync_names_done) struct sync_names
