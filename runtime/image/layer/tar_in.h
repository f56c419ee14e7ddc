/*
 * A streaming reader for the tar archives that users bring.
 *
 * It accepts all tar dialects, uncompressed or compressed with gzip, zstd, bzip2 or xz. Names are
 * returned as the archive has them, and are not safe to use as paths.
 */
#pragma once

#include "base/err.h"
#include "base/tar/tar.h"

struct tar_in;

/* Reads at most `n` bytes. Returns their number, 0 at the end, or -errno. */
typedef ssize_t tar_in_read_cb(void *arg, void *p, size_t n, struct err *e);

/* Returns whether data that starts with these bytes, up to TAR_BLOCK, is a tar or is compressed. */
bool tar_in_detect(const void *p, size_t n);

/* Starts reading. Returns -ENOEXEC if the data is not a tar archive. */
int tar_in_open(tar_in_read_cb *read_cb, void *arg, struct tar_in **ret, struct err *e);
void tar_in_free(struct tar_in *t); /* accepts NULL */
/* Returns 1 and a member that is valid until the next one, 0 at the end, or -errno. */
int tar_in_next(struct tar_in *t, const struct tar_member **ret, struct err *e);
/*
 * Returns the length of the next block of the member's content, 0 at its end, or -errno. A sparse
 * member has holes between its blocks, and possibly after the last.
 */
ssize_t tar_in_data(struct tar_in *t, const void **ret, int64_t *ret_offset, struct err *e);
