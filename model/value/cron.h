/*
 * Cron expressions.
 *
 * An expression is "minute hour day month weekday" with lists, ranges, steps and names, or a
 * shorthand such as "@daily". If both day and weekday are restricted, either may match, as in cron.
 * The caller supplies the time and the time zone.
 *
 * When the clocks change, a schedule with fixed hours still runs once that day: right after the gap
 * if its time is skipped, and at the first occurrence if its time repeats. A schedule whose hour
 * begins with '*' follows elapsed time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/time/zone.h"

#define CRON_NEVER INT64_MAX

struct cron {
	uint64_t minutes;
	uint32_t hours, days, months, weekdays; /* bit sets; days and months start at bit 1 */
	bool every_hour;                        /* the hour field begins with '*' */
	bool any_day, any_weekday;              /* that field begins with '*' */
};

/* Parses an expression. Returns -EINVAL if it is malformed or can never match ("0 0 31 2 *"). */
int cron_parse(const char *text, struct cron *ret, struct err *e);
/* Returns the first matching time after `after`, or CRON_NEVER. Times are Unix seconds. */
int64_t cron_next(const struct cron *c, const struct zone *z, int64_t after);
