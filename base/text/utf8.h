/*
 * UTF-8 validation and character counting.
 */
#pragma once

#include <stddef.h>

/*
 * Returns the length of the UTF-8 sequence at `s`, or 0 if it is invalid (Unicode 15, table 3-7).
 * `n` is the number of bytes available and must be at least 1.
 */
size_t utf8_length(const unsigned char *s, size_t n);
/* Returns the number of characters in a UTF-8 string. */
size_t utf8_count(const char *text);
