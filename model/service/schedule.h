/*
 * Cron schedules for jobs.
 *
 * Labels on a job define when it runs. They are parsed on every use.
 */
#pragma once

#include "model/value/cron.h"
#include "model/swarm/service.h"

/* A run that is later than this counts as missed. No leader election takes this long. */
#define SCHEDULE_LATE_NS (60 * 1000000000LL)

/* The beginning of the decisions that start no run, and one of them. */
#define SCHEDULE_SKIPPED "skipped: "
#define SCHEDULE_MISSED SCHEDULE_SKIPPED "no manager was available at the scheduled time"

enum schedule_overlap { OVERLAP_FORBID, OVERLAP_ALLOW, OVERLAP_REPLACE };

struct schedule {
	struct cron cron;
	const struct zone *zone;
	enum schedule_overlap overlap;
	bool run_missed;
	int64_t missed_within; /* in ns; 0 means no limit */
};

bool schedule_is_set(const struct service_spec *spec);
bool schedule_is_suspended(const struct service_spec *spec);
/* Returns whether the specs differ in their cron expression, time zone or suspension. */
bool schedule_differs(const struct service_spec *a, const struct service_spec *b);
/*
 * Parses the labels of a spec for which schedule_is_set() is true. Returns 0, -EINVAL, or -ENOENT
 * for an unknown time zone.
 */
int schedule_read(const struct service_spec *spec, struct schedule *ret, struct err *e);

/* Returns the first scheduled time that has not been decided, in ns, or 0 if there is none. */
int64_t schedule_next(const struct service *s);
/* Returns whether tasks of earlier iterations keep running. It is false without a schedule. */
bool schedule_allows_overlap(const struct service_spec *spec);
/* Returns how many iterations to keep, or `other` if the labels do not say. */
uint64_t schedule_history(const struct service_spec *spec, uint64_t other);

/* Returns whether the job's current iteration has begun, and its time limit has not passed. */
bool job_starts_tasks(const struct job_status *job);
/* Returns whether the current iteration was stopped at its time limit. `job` may be NULL. */
bool job_has_timed_out(const struct job_status *job);
