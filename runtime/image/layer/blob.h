/*
 * A layer as it is stored or sent: a tar, plain or compressed by gzip or zstd, read as a stream of
 * uncompressed blocks, also while it is still being fetched. Which form it has, its first bytes
 * say; names and media types are not trusted. Used inside runtime/image only.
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

/* `size` bytes of a file that can be sought in; it stays the caller's and must live as long. */
struct blob_source {
	int fd;
	uint64_t start, size;
	const struct blob_arrival *arrival; /* NULL: all of it is there */
};
int blob_open(const struct blob_source *from, struct blob **ret, struct err *e);
/* All of a file. */
int blob_open_file(int fd, struct blob **ret, struct err *e);
void blob_close(struct blob *blob);
void blob_close_at(struct blob **blob);
#define auto_blob CLEANUP(blob_close_at) struct blob

/* True when the bytes of the blob are those of the tar. */
bool blob_is_plain(const struct blob *blob);
/*
 * The next block, valid until the next call: its length, 0 at the end, or -EBADMSG for damaged
 * compression, or -errno of reading.
 */
ssize_t blob_next(struct blob *blob, const void **ret, struct err *e);
/* Bytes of the stored form that were read so far. */
uint64_t blob_position(const struct blob *blob);

/* Allows libarchive's reader the compressions that archives may have, and nothing else. */
struct archive;
void blob_filters(struct archive *a);
