/*
 * Decompressing a blob.
 *
 * A blob is a tar as it is stored or sent: uncompressed, or compressed with gzip, zstd, bzip2 or
 * xz. It is read from a stream, or from a file that may still be downloading. The format is
 * detected from its first bytes; file names and media types are not trusted. In the daemon, the
 * decoder runs in a confined process, so the output is as untrusted as the input.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/tar/tar_detect.h"
#include "runtime/image/layer/arrival.h"
#include "runtime/image/unpack/process.h"

struct blob;

/* Reads at most `n` bytes. Returns their number, 0 at the end, or -errno. */
typedef ssize_t blob_read_cb(void *arg, void *p, size_t n, struct err *e);

/*
 * A stream if `read` is set, and otherwise a range of a seekable file. The descriptor is borrowed
 * and must outlive the blob.
 */
struct blob_source {
	blob_read_cb *read;
	void *arg;
	int fd;
	uint64_t start, size;
	const struct blob_arrival *arrival; /* NULL if the file is complete */
	/*
	 * The caller verifies the digest of the output. As in Docker, the output then simply ends
	 * where the compressed data is cut off or corrupt, so a missing trailer or garbage does no
	 * harm.
	 */
	bool verified;
	struct unpack_check check;
	/* Unless NULL, the decoder's process. It keeps running for the caller's next blob. */
	struct unpack_process *process;
	/* Unless NULL, the process that gets the output, which is then decoded into its memory. */
	struct unpack_process *consumer;
};
int blob_open(const struct blob_source *from, struct blob **ret, struct err *e);
/* Like blob_open(), for a whole file. */
int blob_open_file(int fd, bool verified, struct blob **ret, struct err *e);
void blob_close(struct blob *blob);
void blob_close_at(struct blob **blob);
#define auto_blob CLEANUP(blob_close_at) struct blob

enum tar_compression blob_compression(const struct blob *blob);
/*
 * Reads the next block of the tar, which is valid until the next call. Returns its length, 0 at the
 * end, -EBADMSG for corrupt compressed data, -EMSGSIZE if it needs too much memory, or another
 * -errno.
 */
ssize_t blob_next(struct blob *blob, const void **ret, struct err *e);
/* Calls blob_next(). It is the input of a tar_reader whose argument is the blob. */
ssize_t blob_tar_input(void *blob, const void **ret, struct err *e);
/* Returns the number of stored (compressed) bytes consumed so far. */
uint64_t blob_position(const struct blob *blob);
/* Skips bytes of an uncompressed blob in a complete file. Returns false if it has fewer. */
bool blob_skip(struct blob *blob, uint64_t n);
