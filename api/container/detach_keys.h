/*
 * Detach keys.
 *
 * A client at a terminal types this key sequence to detach without stopping the process.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/limits/engine.h"

struct detach_keys {
	char keys[LIMIT_DETACH_KEYS];
	char held[LIMIT_DETACH_KEYS]; /* input that matches a prefix of `keys` and is held back */
	size_t n, n_held;
};

/*
 * Parses keys such as "ctrl-a,d" or "DEL". NULL and "" mean "ctrl-p,ctrl-q". Returns 0 or -EINVAL.
 */
int detach_keys_read(const char *text, struct detach_keys *ret, struct err *e);
/*
 * Scans input, and appends the bytes to forward to `ret`. Returns true if the sequence was
 * completed; any input after it is dropped.
 */
bool detach_keys_typed(struct detach_keys *k, const char *p, size_t n, struct buf *ret);
