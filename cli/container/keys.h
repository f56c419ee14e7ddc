/*
 * Detach keys.
 *
 * This file parses a key sequence such as "ctrl-p,ctrl-q" and detects it in terminal input.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct keys {
	uint8_t *v;
	size_t n;
	size_t typed; /* number of keys matched so far */
};

/* Parses a key sequence. NULL or "" means ctrl-p,ctrl-q. Returns 0, or -EINVAL with a message. */
int keys_parse(const char *text, struct keys *ret, struct err *e);
void keys_done(struct keys *k);
/* Appends the input to `ret`, holding back a partial match. Returns true on a full match. */
bool keys_take(struct keys *k, const char *typed, size_t n, struct buf *ret);
