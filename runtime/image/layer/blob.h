/*
 * Decompressing a layer blob.
 *
 * A blob is a layer as it is stored or sent: a tar that is uncompressed, or compressed with gzip or
 * zstd. It can be read while it is still downloading. The format is detected from its first bytes;
 * file names and media types are not trusted.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/mem.h"
#include "runtime/image/layer/arrival.h"

struct blob;

/* A range of a seekable file. The descriptor is borrowed and must outlive the blob. */
struct blob_source {
	int fd;
	uint64_t start, size;
	const struct blob_arrival *arrival; /* NULL if the file is complete */
};
int blob_open(const struct blob_source *from, struct blob **ret, struct err *e);
/* Like blob_open(), for a whole file. */
int blob_open_file(int fd, struct blob **ret, struct err *e);
void blob_close(struct blob *blob);
void blob_close_at(struct blob **blob);
#define auto_blob CLEANUP(blob_close_at) struct blob

/* Returns whether the blob is an uncompressed tar. */
bool blob_is_plain(const struct blob *blob);
/*
 * Reads the next block of the tar, which is valid until the next call. Returns its length, 0 at the
 * end, -EBADMSG for corrupt compressed data, or another -errno.
 */
ssize_t blob_next(struct blob *blob, const void **ret, struct err *e);
/* Returns the number of stored (compressed) bytes consumed so far. */
uint64_t blob_position(const struct blob *blob);

struct archive;
/* Enables exactly the compression formats that we accept in a libarchive reader. */
void blob_filters(struct archive *a);
