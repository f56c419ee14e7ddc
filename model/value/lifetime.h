/*
 * The lifetimes of tokens and stacks, as users write them.
 */
#pragma once

#include <stdint.h>

#define LIFETIME_SYNTAX "never, or a positive duration of at most 73 years, like 90d or 12h"

/* Parses "never", which gives 0, a number of days such as "90d", or a Go duration. */
int lifetime_parse(const char *text, int64_t *ret_ns);
