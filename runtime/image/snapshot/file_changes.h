/*
 * Listing the files that a container has changed, for `docker diff`.
 *
 * The writable layer is compared with the merged lower layers. Nothing is mounted and no symbolic
 * link is followed, so this is safe while the container runs and modifies files. The agent calls it
 * on the thread pool.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

struct image_store;

/* The values are those of the Engine API. */
enum file_change_kind { FILE_MODIFIED, FILE_ADDED, FILE_DELETED };

struct file_change {
	enum file_change_kind kind;
	const char *path; /* absolute, arbitrary bytes; points into the buffer */
};

/*
 * Writes the changes to the empty buffer `ret`, for file_changes_next(). They are sorted by name,
 * with each directory before its contents.
 *
 * A directory of the image is reported if its owner, mode or contents changed. If it was deleted or
 * replaced by a file, its contents are not listed. `mount_points` is a NULL-terminated list of
 * mount points that the daemon created, without a leading '/'. They are treated as part of the
 * image, and so is the directory `init_layer` unless that is NULL.
 *
 * Returns -E2BIG if there are more than `files_max` names to examine or the buffer is full, and
 * -ENAMETOOLONG if a path exceeds LIMIT_CHANGES_DEPTH directories or PATH_MAX.
 */
int snapshot_changes(struct image_store *store, const char *container_id,
		     const char *const *mount_points, const char *init_layer, size_t files_max,
		     struct buf *ret, struct err *e);
/* Reads the record at `*at`, which starts at 0, and advances `*at`. Returns false at the end. */
bool file_changes_next(const struct buf *b, size_t *at, struct file_change *ret);
