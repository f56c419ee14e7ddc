/*
 * UTF-8 validation, repair and character counting.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Returns the length of the UTF-8 sequence at `s`, or 0 if it is invalid (Unicode 15, table 3-7).
 * `n` is the number of bytes available and must be at least 1.
 */
size_t utf8_length(const unsigned char *s, size_t n);
bool utf8_is_valid(const char *text, size_t n);
/* Returns the number of characters in a UTF-8 string. */
size_t utf8_count(const char *text);
/* Returns a copy with U+FFFD for each invalid byte, or NULL for NULL. The caller frees it. */
char *utf8_repair(const char *text);
