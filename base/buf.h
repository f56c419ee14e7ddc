/*
 * A growable byte buffer with a size limit.
 *
 * Use it for any data whose size comes from outside. An overflow is remembered in `failed`, so a
 * series of appends needs only one check at the end.
 */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/mem.h"

struct buf {
	char *p; /* NUL-terminated; NULL until something is added */
	size_t len;
	size_t cap;
	/* limit in bytes; an append that would exceed it sets `failed` and adds nothing */
	size_t max;
	bool failed;
	/* memory is wiped before it is released; tlv_write() sets this for secret fields */
	bool secret;
};

#define BUF_INIT(max_bytes) ((struct buf){.max = (max_bytes)})
#define BUF_SECRET(max_bytes) ((struct buf){.max = (max_bytes), .secret = true})
#define auto_buf CLEANUP(buf_done) struct buf

void buf_init(struct buf *b, size_t max_bytes);
void buf_done(struct buf *b);
/* Empties the buffer and clears `failed`, but keeps the memory. */
void buf_reset(struct buf *b);

/* Appends bytes. Returns 0, or -EMSGSIZE if this or an earlier append exceeded the limit. */
int buf_add(struct buf *b, const void *p, size_t n);
/* Appends the contents of `from`. If `from` is secret, `b` becomes secret too. */
int buf_join(struct buf *b, const struct buf *from);
int buf_adds(struct buf *b, const char *s);
int buf_addc(struct buf *b, char c);
int buf_addf(struct buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
int buf_vaddf(struct buf *b, const char *fmt, va_list args) __attribute__((format(printf, 2, 0)));

/* Reserves `n` bytes at b->p + b->len. The caller then adds the number that it used to `len`. */
int buf_reserve(struct buf *b, size_t n);
/* Drops the first `n` bytes. */
void buf_shift(struct buf *b, size_t n);
/* Truncates the buffer to at most `n` bytes. */
void buf_cut(struct buf *b, size_t n);
/* Returns 0, or -EMSGSIZE if an append has failed. */
int buf_status(const struct buf *b);
/* Returns the contents, or "" if there are none. The pointer is valid until the next change. */
const char *buf_text(const struct buf *b);
/*
 * Returns the contents (never NULL) and leaves the buffer empty. The caller frees the result, and
 * must wipe it first if it is secret.
 */
char *buf_take(struct buf *b);
