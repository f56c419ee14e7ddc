/*
 * Clocks, and the text forms of times and durations.
 *
 * Times are nanoseconds since the Unix epoch, and durations are nanoseconds. The time 0 stands for
 * Go's zero time, which the Engine API writes as "0001-01-01T00:00:00Z". The manager's controllers
 * never read these clocks; the time is passed to them.
 */
#pragma once

#include <stdint.h>

#define NS_PER_SEC 1000000000LL
#define NS_PER_MS 1000000LL
/* The longest accepted duration (73 years), so that adding one to a time cannot overflow. */
#define NS_SPAN_MAX (INT64_MAX / 4)
#define TIME_TEXT_MAX 40

int64_t clock_wall_ns(void);
int64_t clock_mono_ns(void);
uint64_t clock_mono_ms(void);

/* Formats a time as RFC 3339 in UTC without trailing zeros, like Go's RFC3339Nano. */
void time_format(int64_t wall_ns, char ret[TIME_TEXT_MAX]);
/* Like time_format(), but with exactly nine fractional digits, as in container logs. */
void time_format_fixed(int64_t wall_ns, char ret[TIME_TEXT_MAX]);
/* Parses an RFC 3339 time with any offset and fraction. Returns 0 or -EINVAL. */
int time_parse(const char *text, int64_t *ret_wall_ns);
/*
 * Parses the Engine API's `since` and `until`: seconds with an optional fraction, an RFC 3339 time
 * (UTC if it has no zone), or a Go duration counted back from `now_ns`. Returns 0 or -EINVAL.
 */
int time_parse_query(const char *text, int64_t now_ns, int64_t *ret_wall_ns);
/* Parses a Go duration ("1h2m3.5s", "300ms", "-5s", "0"). Returns 0, -EINVAL or -ERANGE. */
int duration_parse(const char *text, int64_t *ret_ns);
#define DURATION_TEXT_MAX 64
/* Formats a duration as Go does: "1m30s", "1.5s", "0s". */
void duration_format(int64_t ns, char ret[DURATION_TEXT_MAX]);
/* Formats a duration as Docker's listings do: "Less than a second", "About an hour", "3 weeks". */
void duration_human(int64_t ns, char ret[DURATION_TEXT_MAX]);
