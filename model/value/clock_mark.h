/*
 * Lifetimes that a wrong clock cannot shorten. See docs/design/time.md.
 *
 * The swarm's *uptime* is the time that the managers' monotonic clocks have measured. A *mark*
 * relates cluster time to it. An object stores the end of its lifetime as a date, which is never
 * rewritten, and the mark from when that date was computed. Comparing that mark with the current
 * one shows how far the date has moved meanwhile without any time being measured.
 */
#pragma once

#include <stdint.h>

/* Both members are in ns, and are 0 in objects from earlier releases. */
struct clock_mark {
	int64_t offset;   /* cluster time minus uptime */
	int64_t downtime; /* the sum of the advances of the date while no manager measured time */
};

/* The rows for the mark `m` in a field table. They take the numbers `num` and `num` + 1. */
#define CLOCK_MARK_FIELDS(T, num, m) \
	FIELD_I64(T, num, m.offset, NULL, 0), FIELD_I64(T, (num) + 1, m.downtime, NULL, 0)

/*
 * Returns the cluster time at which a lifetime ends, if downtime counts and steps of a running
 * clock do not. Use it for refusals, which a corrected clock undoes.
 */
int64_t lifetime_end(int64_t date_ns, struct clock_mark then, struct clock_mark now);
/*
 * Like lifetime_end(), but more than LIMIT_CLOCK_DOWNTIME_S of downtime does not count either,
 * because a host may have started with a wrong clock. Use it for deletions.
 */
int64_t lifetime_measured_end(int64_t date_ns, struct clock_mark then, struct clock_mark now);

/* A moment with its mark, for an object whose own timestamp is moved when the time is set back. */
struct clock_stamp {
	int64_t date; /* 0 if it was not recorded */
	struct clock_mark mark;
};

/* The rows for the stamp `m`. They take three numbers from `num` on. */
#define CLOCK_STAMP_FIELDS(T, num, m) \
	FIELD_I64(T, num, m.date, NULL, 0), CLOCK_MARK_FIELDS(T, (num) + 1, m.mark)

/*
 * Returns the cluster time at which `span_ns` has passed both since the timestamp `since_ns`, and
 * by measured time since `stamp`. A stamp that an earlier release has not renewed has no effect.
 */
int64_t clock_stamp_after(const struct clock_stamp *stamp, int64_t since_ns, int64_t span_ns,
			  struct clock_mark now);
