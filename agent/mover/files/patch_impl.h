/*
 * What the two sides of patching share. See patch.h.
 *
 * Sender                                   Receiver
 * {length of the list}, the list ------->
 *                                <-------  the key
 *                                <-------  {file, offset, bytes of digests}, the digests
 * {file, offset, length}, a block ------>  ... for each block of that span that differs
 * {file, offset, 0} -------------------->  ... when the span is complete
 *                                <-------  {PATCH_END}
 * {PATCH_END} -------------------------->
 *
 * Braces stand for a *record* of three 64-bit numbers. Each entry of the list is {size, seconds,
 * nanoseconds} and a path with a NUL, and `file` is an index into it. The receiver requests every
 * *span* up to the sender's size without waiting, and spans may be answered in any order. A block
 * without a digest differs.
 */
#pragma once

#include "agent/mover/files/patch.h"

/* These are on the wire. Never change them. */
#define PATCH_BLOCK 8192u /* a database's page */
#define PATCH_SPAN (8u << 20)
#define PATCH_END UINT64_MAX
#define PATCH_RECORD_LEN 24

#define PATCH_SPAN_DIGESTS (PATCH_SPAN / PATCH_BLOCK * GMAC_LEN) /* bytes */
#define PATCH_READ (128u << 10) /* bytes of a read, which stay in the CPU's cache */

struct patch_record {
	uint64_t file, offset, len;
};

struct patch_file {
	const char *path;
	uint64_t size;
	struct timespec mtime;
	uint64_t spans; /* the receiver's: how many have been answered */
};

/* One side of an exchange. Its threads share it. */
struct patching {
	const struct patch_config *config;
	int root;
	LIST_OF(struct patch_file) files;
	uint8_t key[GMAC_KEY_LEN];
	_Atomic unsigned transfers; /* counts the successful calls on the socket */
	_Atomic bool failed;
	struct err err; /* the first failure; read it only after the threads have been joined */
};

/* Opens the directory, and reads the list, which must outlast `x`. Always call patching_end(). */
void patching_begin(struct patching *x, const struct buf *list);
/* Records a negative `rc` as the failure, unless there is one, and stops the other threads. */
void patching_check(struct patching *x, int rc, const struct patch_file *f);
/* Frees what `x` has, and returns its failure or 0. */
int patching_end(struct patching *x, struct err *e);

/* These transfer exactly `n` bytes over the socket, or one record. They return 0 or -errno. */
int patch_read(struct patching *x, void *p, size_t n);
int patch_write(struct patching *x, const void *p, size_t n);
int patch_record_read(struct patching *x, struct patch_record *ret);
int patch_record_write(struct patching *x, struct patch_record r);
void patch_record_add(struct buf *b, struct patch_record r);

/* Opens a listed file. Returns a descriptor, -ESTALE if it is no regular file, or -errno. */
int patch_file_open(const struct patching *x, const struct patch_file *f, int flags,
		    struct stat *ret);
/* Reads `n` bytes of a file. Returns 0, -ENODATA if it is shorter, or another -errno. */
int patch_file_read(int fd, void *p, size_t n, uint64_t offset);

/* Returns the size of the digests of `n` bytes. */
static inline size_t patch_digests_len(uint64_t n)
{
	return (size_t)((n + PATCH_BLOCK - 1) / PATCH_BLOCK * GMAC_LEN);
}
