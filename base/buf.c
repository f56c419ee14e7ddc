/*
 * A growable byte buffer with a size limit. See buf.h.
 */
#include "base/buf.h"

#include "base/mem.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define BUF_CAP_MIN 64
#define SHORT_TEXT 256 /* a longer text is formatted twice, to measure it first */

void buf_init(struct buf *b, size_t max_bytes)
{
	*b = BUF_INIT(max_bytes);
}

/* Wipes only `len` bytes: the rest holds no secret and may be pages that were never touched. */
static void buf_wipe(struct buf *b)
{
	if (b->secret && b->len)
		explicit_bzero(b->p, b->len);
}

void buf_done(struct buf *b)
{
	buf_wipe(b);
	free(b->p);
	*b = (struct buf){.max = b->max, .secret = b->secret};
}

/* Truncates the buffer, and wipes the removed bytes if it is secret. */
static void buf_end_at(struct buf *b, size_t len)
{
	if (b->secret && b->len > len)
		explicit_bzero(b->p + len, b->len - len);
	b->len = len;
	if (b->p)
		b->p[len] = '\0';
}

void buf_reset(struct buf *b)
{
	buf_end_at(b, 0);
	b->failed = false;
}

static void buf_grow(struct buf *b, size_t cap)
{
	char *p;

	if (b->secret && b->p) {
		p = xmalloc(cap);
		memcpy(p, b->p, b->len + 1);
		buf_wipe(b);
		free(b->p);
		b->p = p;
	} else {
		b->p = xrealloc(b->p, cap);
	}
	b->cap = cap;
}

/* Returns whether `n` more bytes fit without growing the buffer, which is the common case. */
static bool buf_has_space(const struct buf *b, size_t n)
{
	return !b->failed && b->len < b->cap && n < b->cap - b->len && b->len + n <= b->max;
}

int buf_reserve(struct buf *b, size_t n)
{
	size_t need, cap;

	if (b->failed || n > b->max || b->len > b->max - n) {
		b->failed = true;
		return -EMSGSIZE;
	}
	need = b->len + n + 1;
	if (need <= b->cap)
		return 0;
	cap = MAX_OF(b->cap * 2, (size_t)BUF_CAP_MIN);
	cap = MAX_OF(MIN_OF(cap, b->max + 1), need);
	buf_grow(b, cap);
	return 0;
}

int buf_add(struct buf *b, const void *p, size_t n)
{
	char *to;

	if (!buf_has_space(b, n) && buf_reserve(b, n) < 0)
		return -EMSGSIZE;
	to = b->p + b->len;
	b->len += n;
	if (n)
		memcpy(to, p, n);
	to[n] = '\0';
	return 0;
}

int buf_join(struct buf *b, const struct buf *from)
{
	b->secret = b->secret || from->secret;
	return buf_add(b, from->p, from->len);
}

int buf_adds(struct buf *b, const char *s)
{
	return buf_add(b, s, strlen(s));
}

int buf_addc(struct buf *b, char c)
{
	if (!buf_has_space(b, 1) && buf_reserve(b, 1) < 0)
		return -EMSGSIZE;
	b->p[b->len++] = c;
	b->p[b->len] = '\0';
	return 0;
}

int buf_vaddf(struct buf *b, const char *fmt, va_list args)
{
	char text[SHORT_TEXT];
	va_list again;
	int n;

	va_copy(again, args);
	n = vsnprintf(text, sizeof text, fmt, args);
	if (n < 0) {
		b->failed = true;
	} else if ((size_t)n < sizeof text) {
		(void)buf_add(b, text, (size_t)n);
	} else if (buf_reserve(b, (size_t)n) == 0) {
		(void)vsnprintf(b->p + b->len, (size_t)n + 1, fmt, again);
		b->len += (size_t)n;
	}
	va_end(again);
	if (b->secret)
		explicit_bzero(text, sizeof text);
	return buf_status(b);
}

int buf_addf(struct buf *b, const char *fmt, ...)
{
	va_list args;
	int rc;

	va_start(args, fmt);
	rc = buf_vaddf(b, fmt, args);
	va_end(args);
	return rc;
}

void buf_shift(struct buf *b, size_t n)
{
	if (n > 0 && n < b->len)
		memmove(b->p, b->p + n, b->len - n);
	buf_end_at(b, b->len - MIN_OF(n, b->len));
}

void buf_cut(struct buf *b, size_t n)
{
	if (n < b->len)
		buf_end_at(b, n);
}

int buf_status(const struct buf *b)
{
	return b->failed ? -EMSGSIZE : 0;
}

const char *buf_text(const struct buf *b)
{
	return str_or_empty(b->p);
}

char *buf_take(struct buf *b)
{
	char *p = b->p ? b->p : xstrdup("");

	b->p = NULL;
	b->len = b->cap = 0;
	return p;
}
