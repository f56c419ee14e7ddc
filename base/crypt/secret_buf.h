/*
 * A buffer in locked memory.
 *
 * It is allocated at its full size, so it never moves. Do not pass it to buf_done() or buf_take().
 */
#pragma once

#include "base/buf.h"
#include "base/crypt/secret_memory.h"

static inline struct buf secret_buf_make(size_t max)
{
	return (struct buf){.p = secret_new(max + 1), .cap = max + 1, .max = max, .secret = true};
}

static inline void secret_buf_done(struct buf *b)
{
	secret_free(b->p, b->cap);
	*b = (struct buf){0};
}
