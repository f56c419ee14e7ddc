/*
 * Durations in Shoal's own flags, labels and settings, and the lifetimes of tokens and stacks.
 */
#pragma once

#include <stdint.h>

#define DURATION_SYNTAX "numbers with the units d, h, m, s or ms, like 90s or 1d12h"
#define LIFETIME_SYNTAX "never, or a positive duration of at most 73 years: " DURATION_SYNTAX

/* Parses a Go duration, which may begin with a number of days of 24 hours. */
int duration_parse_with_days(const char *text, int64_t *ret_ns);
/* Parses "never", which gives 0, or a positive duration. */
int lifetime_parse(const char *text, int64_t *ret_ns);
