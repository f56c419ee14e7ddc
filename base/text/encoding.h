/*
 * The decoder of all text that users supply in files and secrets.
 *
 * A byte order mark selects UTF-8 or UTF-16, and text without one is UTF-8. Nothing is guessed: any
 * other text is rejected with its line number. lines.h splits the result.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/*
 * Converts `text`, the contents of the file `name`, in place to UTF-8 without a byte order mark.
 * Returns -EINVAL if it is not valid or contains a NUL byte.
 */
int encoding_to_utf8(const char *name, struct buf *text, struct err *e);
/* Converts in the same way, but leaves invalid bytes, for formats that permit them in places. */
void encoding_decode(struct buf *text);
/* Returns a converted copy of `n` bytes, which may have invalid ones. It is wiped when released. */
struct buf encoding_decoded(const void *p, size_t n);
