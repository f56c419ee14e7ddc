/*
 * Walking the files that a filter selects, in the protocol's order.
 *
 * Names are sorted, and a directory's content follows it directly. A directory that is not selected
 * itself is visited only if something below it is.
 */
#pragma once

#include <sys/stat.h>

#include "base/filesync/filesync.h"

struct sync_file {
	int dir;
	const char *name; /* in `dir` */
	const char *path; /* below the root */
	struct stat st;
};

/* Calls `visit` for each file, until it returns an error. `filter` may be NULL. */
int sync_walk(int root, const struct filesync_filter *filter,
	      int (*visit)(void *arg, const struct sync_file *file, struct err *e), void *arg,
	      struct err *e);
