/*
 * Preparing a version (copy.h) for an update in place by rsync.
 *
 * rsync skips a file whose size and mtime match, so a file that may have changed is *marked* with a
 * random mtime. rsync compares its contents, and removes the mark only when it has finished. A file
 * with several names is removed instead, because they may no longer belong together.
 *
 * The paths and the version's files come from another node. These functions block.
 */
#pragma once

#include "base/cancel.h"
#include "base/table/table.h"

struct marking {
	const char *version;
	const struct strmap *volumes; /* their names are the keys */
	struct cancel *cancel;        /* may be NULL */
	uint64_t bytes, largest;      /* the sizes of the files that were marked */
};

/* Creates the version, and removes whatever in it is not the directory of one of the volumes. */
int version_prune(const char *version, const struct strmap *volumes, struct err *e);
/* Marks the files in a list of paths with a NUL after each, or all files if it has overflowed. */
int marks_set(struct marking *m, const struct buf *paths, struct err *e);
