/*
 * Whether bytes are UTF-8: what users bring may be anything. Pure.
 */
#pragma once

#include <stddef.h>

/* Bytes of the UTF-8 sequence that starts at `s`, of `n` > 0; 0 when it is none (Unicode 15, table
 * 3-7). */
size_t utf8_length(const unsigned char *s, size_t n);
/* Returns the number of characters in a UTF-8 string. */
size_t utf8_count(const char *text);
