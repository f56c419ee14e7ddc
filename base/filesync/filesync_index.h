/*
 * The index of a received directory: a sorted list of its files, with their metadata and digests.
 *
 * The receiver compares the sender's list with the index instead of the disk, so nothing else may
 * change the directory. Neither is ever synced, so discard both after a power failure. If the index
 * is missing or damaged, the next transfer empties the directory first.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define FILESYNC_DIGEST_LEN 32 /* SHA-256 */

struct filesync_index;

/* Opens the index that is stored in `dir`, or an empty one. `dir` must outlive it. */
struct filesync_index *filesync_index_open(int dir);
void filesync_index_free(struct filesync_index *x); /* accepts NULL */

/* These three describe the last complete transfer. Any number of threads may call them. */

/* Returns the digest of a regular file's content, or NULL. `path` is relative and clean. */
const uint8_t *filesync_index_digest(const struct filesync_index *x, const char *path);
/* Returns a digest of all files and their metadata. */
const uint8_t *filesync_index_version(const struct filesync_index *x);
/* Returns an estimate of the disk space that the files and the index use, in bytes. */
uint64_t filesync_index_size(const struct filesync_index *x);

/* Returns whether a context's files may have this extended attribute. */
bool filesync_xattr_allowed(const char *name);
