/*
 * Text formatting for the CLI.
 *
 * These helpers format times, sizes and IDs as docker does, and escape text for terminals.
 * They do no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define TEXT_SHORT 64

/* Formats a size in powers of 1000 with `digits` significant digits: "1.23MB". */
void size_human(double bytes, int digits, char ret[TEXT_SHORT]);
/* Formats a size in powers of 1024 with four significant digits: "1.5GiB". */
void size_binary(double bytes, char ret[TEXT_SHORT]);
/* Parses a CPU count such as "0.5" into billionths of a CPU. Returns 0 or -EINVAL. */
int cpus_parse(const char *text, int64_t *ret);

/*
 * These format a wall-clock time in the local time zone: the first as "2006-01-02 15:04:05 -0700
 * MST", the second as RFC 3339 with nanoseconds.
 */
void time_local(int64_t wall_ns, char ret[TEXT_SHORT]);
void time_local_rfc(int64_t wall_ns, char ret[TEXT_SHORT]);

/* Truncates `text` to `width` characters, ending in an ellipsis if cut. The caller frees it. */
char *text_cut(const char *text, size_t width);
/* Like strcmp(), but compares runs of digits as numbers. Leading zeros only break ties. */
int text_natural(const char *a, const char *b);
/*
 * Makes untrusted text safe to print on a terminal. Control characters and invalid UTF-8 are
 * escaped as in a quoted Go string ("\n", "\x1b"), and the characters in `also` get a backslash.
 * The caller frees the result.
 */
char *text_plain(const char *text, const char *also);
/* Like text_plain(), but keeps newlines and tabs. */
char *text_plain_lines(const char *text);
/*
 * Returns the ID without "sha256:" and cut to 12 characters, or unchanged if `whole` is set. The
 * caller frees the result.
 */
char *id_short(const char *id, bool whole);
/*
 * Splits the next comma-separated field off `*at`, in place. Returns NULL at the end. A quoted
 * field may contain commas, as in "volume-opt=o=ro,soft".
 */
char *text_field_next(char **at);
