/*
 * The keys by which the client at a terminal leaves a stream without ending what it looks at. Pure.
 * Called by containers_attach.c and exec.c.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/limits/engine.h"

struct detach_keys {
	char keys[LIMIT_DETACH_KEYS];
	char held[LIMIT_DETACH_KEYS]; /* typed so far; what is no such beginning goes on */
	size_t n, n_held;
};

/* "ctrl-p,ctrl-q" (NULL and "" are these), "ctrl-a,d", "DEL". 0 or -EINVAL with docker's words. */
int detach_keys_read(const char *text, struct detach_keys *ret, struct err *e);
/* Adds to `ret` what of the input goes on. True: they were typed, and the rest is dropped. */
bool detach_keys_typed(struct detach_keys *k, const char *p, size_t n, struct buf *ret);
