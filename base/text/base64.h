/*
 * Base64 (RFC 4648).
 *
 * It is used mainly for registry credentials.
 */
#pragma once

#include <stddef.h>

/* Encodes with padding. Release the result with free(), or with mem_burn() if it is secret. */
char *base64_encode(const void *p, size_t n);
/* Like base64_encode(), with the URL-safe alphabet ('-' and '_'). */
char *base64_url_encode(const void *p, size_t n);
/*
 * Decodes either alphabet, with or without padding. Returns the NUL-terminated bytes, or NULL if
 * `text` is invalid. Release the result as above.
 */
char *base64_decode(const char *text, size_t *ret_n);
/* Returns the value of a digit of either alphabet, or -1. */
int base64_digit(char c);
