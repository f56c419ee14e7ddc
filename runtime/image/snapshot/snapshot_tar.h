/*
 * A container's files as a tar, given out piece by piece: all that it sees of its image and of its
 * own, or its own alone as a layer for an image. Nothing is mounted, no link is followed, and what
 * is opened is what was looked at, so the container may run and change things meanwhile. Made for
 * pool threads, one at a time for each tar; called by the agent.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

struct image_store;
struct snapshot_tar;

/*
 * All files as they are seen. With `made` the writable layer alone, in which whiteouts are those of
 * images; this NULL-ended list names (without the first '/') what was made in it to be mounted on,
 * and is left out where the image has nothing there. -ENOENT when the container has no files.
 */
int snapshot_tar_open(struct image_store *store, const char *container_id, const char *const *made,
		      struct snapshot_tar **ret, struct err *e);
/*
 * The next piece, valid until the next call: 1, 0 when there is none any more, -ENOENT when the
 * container was removed meanwhile, -ENAMETOOLONG beyond LIMIT_CHANGES_DEPTH folders or PATH_MAX,
 * -EMSGSIZE beyond LIMIT_LINKED_TEXT, -EINVAL for a name that would hide another one in an image.
 * About LIMIT_HTTP_PIECE bytes.
 */
int snapshot_tar_next(struct snapshot_tar *t, const struct buf **ret, struct err *e);
/* Files, folders and whiteouts that were given out. */
size_t snapshot_tar_members(const struct snapshot_tar *t);
void snapshot_tar_close(struct snapshot_tar *t); /* NULL is allowed */
