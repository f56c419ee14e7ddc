/*
 * Times, sizes and names as docker prints and reads them. Pure text.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define TEXT_SHORT 64

/* "1.23MB" in powers of 1000 with that many significant digits. */
void size_human(double bytes, int digits, char ret[TEXT_SHORT]);
/* "1.5GiB" in powers of 1024 with four significant digits. */
void size_binary(double bytes, char ret[TEXT_SHORT]);
/* Reads "0.5" as billionths. 0 or -EINVAL. */
int cpus_parse(const char *text, int64_t *ret);

/* Wall time in the local zone: "2006-01-02 15:04:05 -0700 MST", and RFC 3339 with nine digits. */
void time_local(int64_t wall_ns, char ret[TEXT_SHORT]);
void time_local_rfc(int64_t wall_ns, char ret[TEXT_SHORT]);

/* The text cut to `width` characters, the last of them an ellipsis. Free with free(). */
char *text_cut(const char *text, size_t width);
/* Of two `const char *` in an array, for qsort(). */
int text_order(const void *a, const void *b);
/* As strcmp(), but runs of digits are compared as numbers, zeros before them included. */
int text_natural(const char *a, const char *b);
/*
 * The text as one that a terminal only shows: control characters, and bytes that are no UTF-8, as
 * Go writes them in quotes ("\n", "\x1b"); the characters of `also` with a '\\' in front. What
 * others have named may hold them. Free with free().
 */
char *text_plain(const char *text, const char *also);
/* The same of a text of several lines: their ends and tabs stay. */
char *text_plain_lines(const char *text);
/* Letters to change, add, leave out or exchange with the next to make one text the other. */
size_t text_distance(const char *a, const char *b);
/*
 * Whether `name` may have been meant by the text and comes nearer than `*best` letters, which is
 * then set; it begins as TEXT_FAR. A beginning is near as well.
 */
bool text_nearer(const char *text, const char *name, size_t *best);
#define TEXT_FAR 3
/* An id without its "sha256:", cut to 12 characters unless `whole`. Free with free(). */
char *id_short(const char *id, bool whole);
