/*
 * Streaming a container's files as a tar, for `docker export` and `docker commit`.
 *
 * Nothing is mounted, no symbolic link is followed, and a file is read through the descriptor that
 * was used to stat it. So this is safe while the container runs and modifies files. The agent calls
 * it on the thread pool, from one thread at a time for each tar.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

struct image_store;
struct snapshot_tar;

/*
 * Opens a tar of the container's merged file system if `mount_points` is NULL. It includes the
 * directory `init_layer` as a layer, unless that is NULL.
 *
 * Otherwise the tar is an image layer that holds only the writable layer, with OCI whiteouts.
 * `mount_points` is then a NULL-terminated list of mount points that the daemon created, without a
 * leading
 * '/'. Those that the image lacks are left out. The list must outlive the tar.
 *
 * Returns -ENOENT if the container has no snapshot.
 */
int snapshot_tar_open(struct image_store *store, const char *container_id,
		      const char *const *mount_points, const char *init_layer,
		      struct snapshot_tar **ret, struct err *e);
/*
 * Produces the next chunk of about LIMIT_HTTP_PIECE bytes, which is valid until the next call.
 * Returns 1, or 0 at the end.
 *
 * Errors: -ENOENT (the container was removed), -ENAMETOOLONG (beyond LIMIT_CHANGES_DEPTH
 * directories or PATH_MAX), -EMSGSIZE (beyond LIMIT_LINKED_TEXT or LIMIT_LAYER_BYTES), -EINVAL (a
 * file's name would make it a whiteout).
 */
int snapshot_tar_next(struct snapshot_tar *t, const struct buf **ret, struct err *e);
/* Returns the number of members written so far, including whiteouts. */
size_t snapshot_tar_members(const struct snapshot_tar *t);
void snapshot_tar_close(struct snapshot_tar *t); /* accepts NULL */
