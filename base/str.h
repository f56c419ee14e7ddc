/*
 * Comparisons of strings. They need only libc, so the static programs may use them.
 */
#pragma once

#include <string.h>

#include "base/mem.h"

/* Returns whether the strings are equal. NULL is the same as "". */
static inline bool str_same(const char *a, const char *b)
{
	return strcmp(str_or_empty(a), str_or_empty(b)) == 0;
}

static inline bool str_has_prefix(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

static inline bool str_has_suffix(const char *s, const char *suffix)
{
	size_t n = strlen(s), m = strlen(suffix);

	return n >= m && strcmp(s + n - m, suffix) == 0;
}

/* `list` ends with NULL. */
static inline bool str_is_one_of(const char *s, const char *const *list)
{
	while (*list && strcmp(*list, s) != 0)
		list++;
	return *list;
}

/* Compares two elements of an array of strings, for qsort() and bsearch(). */
static inline int str_order(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}
