/*
 * What a host's wall clock has shown, by measured time. See docs/design/time.md.
 *
 * A file's time is no evidence of its age, because the clock may have been wrong then, or may be
 * wrong now. But a file is at least a week old if its time precedes every date that the clock has
 * shown during the last week of *uptime*, which is what the monotonic clock has measured. A *span*
 * is a period of uptime in which the date did not step. These functions read no clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/limits/clock.h"

/* All times are in ns. It has no pointers, and is stored as it is. Initialise it by zeroing it. */
struct date_history {
	int64_t uptime;
	uint64_t n;
	struct date_span {
		int64_t start;  /* in uptime; the first span also covers all earlier time */
		int64_t offset; /* the date minus the uptime */
	} spans[LIMIT_CLOCK_SPANS];
};

/* Adds measured time, after which the clock shows `date_ns`. Returns whether it has stepped. */
bool date_history_advance(struct date_history *h, int64_t elapsed_ns, int64_t date_ns);
/* Returns a date such that everything dated up to it is at least `age_ns` old. */
int64_t date_history_cutoff(const struct date_history *h, int64_t date_ns, int64_t age_ns);
/* Returns whether a history that was read from a file can be used. */
bool date_history_is_valid(const struct date_history *h);
