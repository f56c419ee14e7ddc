/*
 * Regular expressions from users.
 *
 * Size, time and memory are limited, so no pattern can stall the event loop. The syntax is Go's, as
 * in Docker's daemon, and features that only other engines have are rejected.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Returns true if `pattern` matches anywhere in `text`. Returns false if the pattern is invalid, is
 * longer than LIMIT_FILTER_PATTERN or takes too long. The last pattern is cached. Any thread may
 * call this.
 */
bool pattern_matches(const char *pattern, const char *text);
/*
 * The same, for many matches that share one limit. It subtracts its work from `*steps`. If it gives
 * up, it returns false and leaves 0 there.
 */
bool pattern_matches_within(const char *pattern, const char *text, size_t *steps);
