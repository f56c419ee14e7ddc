/*
 * Parsers for the scalar values of flags, options and labels.
 *
 * Each function returns 0 or -EINVAL and leaves its outputs untouched on failure. The module needs
 * only libc, so the static programs may use it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Parses what Go's strconv.ParseBool accepts: 1, t, T, true, True, TRUE and their opposites. */
int bool_parse(const char *text, bool *ret);

/* Both forms use powers of 1024, ignore case and allow a final "b". */
enum size_syntax {
	SIZE_INTEGER, /* an integer and an optional k, m, g or t: "512", "10m", "64kb" */
	SIZE_DECIMAL, /* Docker's RAMInBytes, which adds fractions, a space, p and "iB": "1.5 GiB"
		       */
};

/* Parses a size into bytes. Negative sizes are rejected. */
int size_parse(const char *text, enum size_syntax syntax, int64_t *ret);

/*
 * Parses the non-negative decimal number at the start of `text` and points `*ret_end` past it.
 * Unlike strtod(), it rejects signs, leading spaces, hexadecimal numbers, "inf" and "nan".
 */
int decimal_parse(const char *text, const char **ret_end, double *ret);

/*
 * Parses a port ("80") or an ascending range ("8000-8010"). Port 0 is accepted. If `ret_end` is
 * NULL, nothing may follow the range; otherwise `*ret_end` points to what follows, such as "/udp".
 */
int port_range_parse(const char *text, const char **ret_end, uint16_t *ret_first,
		     uint16_t *ret_last);
