/*
 * Parsing and validation of the shoal.cron labels. See schedule.h.
 */
#include "model/service/schedule.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "model/value/labels.h"
#include "model/value/lifetime.h"

#define RUN_ONCE "run-once"

bool schedule_is_set(const struct service_spec *spec)
{
	return service_is_job(spec) && strmap_get(&spec->labels, SCHEDULE_LABEL);
}

bool schedule_is_suspended(const struct service_spec *spec)
{
	return schedule_is_set(spec) && label_is(&spec->labels, SCHEDULE_SUSPEND_LABEL, "true");
}

static bool label_differs(const struct service_spec *a, const struct service_spec *b,
			  const char *name)
{
	const char *x = strmap_get(&a->labels, name), *y = strmap_get(&b->labels, name);

	return strcmp(str_or_empty(x), str_or_empty(y)) != 0;
}

bool schedule_differs(const struct service_spec *a, const struct service_spec *b)
{
	return schedule_is_set(a) != schedule_is_set(b) || label_differs(a, b, SCHEDULE_LABEL) ||
	       label_differs(a, b, SCHEDULE_ZONE_LABEL) ||
	       schedule_is_suspended(a) != schedule_is_suspended(b);
}

static int missed_read(const char *text, struct schedule *ret, struct err *e)
{
	if (strcmp(text, "skip") == 0)
		return 0;
	ret->run_missed = true;
	if (strcmp(text, RUN_ONCE) == 0)
		return 0;
	if (strncmp(text, RUN_ONCE "=", strlen(RUN_ONCE "=")) == 0 &&
	    duration_parse_with_days(text + strlen(RUN_ONCE "="), &ret->missed_within) == 0 &&
	    ret->missed_within >= SCHEDULE_LATE_NS)
		return 0;
	return err_set(e, -EINVAL,
		       "label " SCHEDULE_MISSED_LABEL
		       ": \"%.40s\" is not skip, run-once or run-once=DURATION (1m "
		       "or longer, in " DURATION_SYNTAX ")",
		       text);
}

static int schedule_parse(const struct strmap *labels, struct schedule *ret, struct err *e)
{
	struct schedule s = {0};
	int64_t overlap = 0;

	if (cron_parse(label_text(labels, SCHEDULE_LABEL), &s.cron, e) < 0)
		return err_wrap(e, "label " SCHEDULE_LABEL);
	if (zone_find(strmap_get(labels, SCHEDULE_ZONE_LABEL), &s.zone, e) < 0)
		return err_wrap(e, "label " SCHEDULE_ZONE_LABEL);
	if (label_read(labels, SCHEDULE_OVERLAP_LABEL, &overlap, e) < 0 ||
	    missed_read(label_text(labels, SCHEDULE_MISSED_LABEL), &s, e) < 0)
		return -EINVAL;
	s.overlap = (enum schedule_overlap)overlap;
	*ret = s;
	return 0;
}

int schedule_read(const struct service_spec *spec, struct schedule *ret, struct err *e)
{
	return schedule_parse(&spec->labels, ret, e);
}

int schedule_check(const struct strmap *labels, struct err *e)
{
	return schedule_parse(labels, &(struct schedule){0}, e);
}

int64_t schedule_next(const struct service *s)
{
	struct schedule read;
	int64_t next;

	if (!s->job || !s->job->schedule || !schedule_is_set(&s->spec) ||
	    schedule_is_suspended(&s->spec) || schedule_read(&s->spec, &read, NULL) < 0)
		return 0;
	next = cron_next(&read.cron, read.zone, s->job->schedule->since / NS_PER_SEC);
	return next == CRON_NEVER ? 0 : next * NS_PER_SEC;
}

bool schedule_allows_overlap(const struct service_spec *spec)
{
	return schedule_is_set(spec) && label_is(&spec->labels, SCHEDULE_OVERLAP_LABEL, "allow");
}

uint64_t schedule_history(const struct service_spec *spec, uint64_t other)
{
	int64_t n = -1;

	if (schedule_is_set(spec))
		(void)label_read(&spec->labels, SCHEDULE_HISTORY_LABEL, &n, NULL);
	return n < 0 ? other : (uint64_t)n;
}

bool job_starts_tasks(const struct job_status *job)
{
	return job->last_execution && job->expired <= job->iteration.index;
}

bool job_has_timed_out(const struct job_status *job)
{
	return job && job->timed_out && job->timed_out_iteration == job->iteration.index;
}
