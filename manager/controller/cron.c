/*
 * The cron controller, which starts scheduled jobs.
 *
 * At each scheduled time it starts the next iteration, or skips it according to the schedule's
 * policies. The service records the last decision and the time up to which the schedule has been
 * evaluated (JobStatus.Schedule). So no time is handled twice, and a new leader resumes where the
 * old one stopped. A time zone is loaded from the host's database once, when its service is first
 * seen.
 *
 * It also enforces the time limit of a run. Once that has passed, the iteration is marked as
 * expired, so that the orchestrators add no task to it, and its unfinished tasks are shut down.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "manager/controller/controller_impl.h"
#include "model/service/schedule.h"
#include "model/swarm/status_codes.h"
#include "model/value/labels.h"

struct controller_cron {
	struct controller controller;
	struct idset dirty; /* services */
	struct wakes wakes; /* next scheduled time or time limit of each service */
};

static bool task_is_unfinished(const struct task *t)
{
	return task_is_wanted(t) && t->status.state != TASK_COMPLETE;
}

/*
 * Returns true if the current iteration is incomplete: a task is still to finish, or a replicated
 * job has not started all of its slots.
 */
static bool is_busy(const struct store *s, const struct service *svc)
{
	uint64_t total = job_completions(&svc->spec), begun = 0;
	auto_free bool *seen = xcalloc(total + 1, sizeof *seen);
	const struct task *t;
	struct store_walk w;

	if (!job_starts_tasks(svc->job))
		return false;
	store_walk_service_tasks(&w, s, svc->o.id);
	while ((t = store_walk_next(&w))) {
		if (t->desired == TASK_REMOVE || task_iteration(t) != service_iteration(svc))
			continue;
		if (task_is_unfinished(t))
			return true;
		if (t->slot < total && !seen[t->slot]) {
			seen[t->slot] = true;
			begun++;
		}
	}
	return begun < total;
}

/* Returns true if a scheduled time lies in (since_ns, now_ns]. */
static bool cron_is_due(const struct schedule *s, int64_t since_ns, int64_t now_ns)
{
	int64_t next = cron_next(&s->cron, s->zone, since_ns / NS_PER_SEC);

	return next != CRON_NEVER && next <= now_ns / NS_PER_SEC;
}

static void iteration_start(const struct controller_step *step, struct job_status *job,
			    const char *why)
{
	if (job->last_execution)
		job->iteration.index++;
	job->last_execution = step->now_ns;
	job->started = (struct clock_stamp){step->now_ns, step->clock};
	free(job->schedule->decision);
	job->schedule->decision =
		xasprintf("iteration %" PRIu64 " was started%s", job->iteration.index, why);
}

/* Starts or skips an iteration, given that a scheduled time has passed since the last check. */
static void cron_decide(struct controller_step *step, const struct service *svc,
			const struct schedule *s)
{
	struct service *edit = object_clone(&svc->o);
	struct job_schedule *state = edit->job->schedule;
	int64_t since = state->since, now = step->now_ns;
	bool in_time = cron_is_due(s, MAX_OF(since, now - SCHEDULE_LATE_NS), now);
	int64_t oldest = s->missed_within ? MAX_OF(since, now - s->missed_within) : since;

	state->since = now;
	if (!in_time && !(s->run_missed && cron_is_due(s, oldest, now))) {
		schedule_skip_set(state, SCHEDULE_SKIP_MISSED, SCHEDULE_MISSED);
	} else if (s->overlap == OVERLAP_FORBID && is_busy(step->store, svc)) {
		auto_free char *why =
			xasprintf(SCHEDULE_SKIPPED "iteration %" PRIu64 " is not complete",
				  edit->job->iteration.index);

		schedule_skip_set(state, SCHEDULE_SKIP_OVERLAP, why);
	} else {
		if (in_time && !s->run_missed && cron_is_due(s, since, now - SCHEDULE_LATE_NS))
			state->missed = now;
		iteration_start(step, edit->job,
				in_time ? ""
					: " late: no manager was available at the scheduled time");
	}
	changes_update(step->out, &svc->o, &edit->o, now);
}

static void cron_explain(struct controller_step *step, const struct service *svc,
			 const struct err *e)
{
	auto_free char *why = xasprintf(SCHEDULE_SKIPPED "%s", err_text(e));
	struct service *edit;

	if (svc->job->schedule->decision && strcmp(svc->job->schedule->decision, why) == 0)
		return;
	edit = object_clone(&svc->o);
	schedule_skip_set(edit->job->schedule, SCHEDULE_SKIP_MISSED, why);
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
}

/* ---- The time limit ---- */

static void timeout_record(struct controller_step *step, const struct service *svc,
			   uint64_t iteration, bool exceeded)
{
	struct service *edit = object_clone(&svc->o);
	struct job_status *job = edit->job;

	job->expired = MAX_OF(job->expired, iteration + 1);
	if (exceeded) {
		job->timed_out = step->now_ns;
		job->timed_out_iteration = MAX_OF(job->timed_out_iteration, iteration);
		free(job->schedule->decision);
		job->schedule->decision = xasprintf(
			"iteration %" PRIu64 " was stopped: it exceeded its timeout", iteration);
	}
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
}

/*
 * Shuts down the unfinished tasks of an expired iteration, and overdue ones of earlier iterations
 * that overlap. The start of those is not stored, so their limit counts from each task's creation.
 * Returns when the next of them is due, or INT64_MAX.
 */
static int64_t overdue_tasks_stop(struct controller_step *step, const struct service *svc,
				  int64_t limit, size_t start)
{
	bool overlaps = limit && schedule_allows_overlap(&svc->spec);
	const struct task *t, *overdue = NULL;
	int64_t next = INT64_MAX;
	struct store_walk w;

	if (!overlaps && !job_has_timed_out(svc->job))
		return next;
	store_walk_service_tasks(&w, step->store, svc->o.id);
	while (controller_fits(step, start) && (t = store_walk_next(&w))) {
		bool earlier = task_iteration(t) < service_iteration(svc);

		if (!task_is_unfinished(t))
			continue;
		if (!earlier && job_has_timed_out(svc->job)) {
			controller_task_desire(step, t, TASK_SHUTDOWN);
		} else if (earlier && overlaps && t->o.created + limit > step->now_ns) {
			next = MIN_OF(next, t->o.created + limit);
		} else if (earlier && overlaps && task_is_live(t)) {
			controller_task_desire(step, t, TASK_SHUTDOWN);
			overdue = t;
		}
	}
	if (overdue)
		timeout_record(step, svc, task_iteration(overdue), true);
	return next;
}

/*
 * Enforces the time limit, and returns when to do so again. `run_is_due` allows a second of slack:
 * a run starts slightly late, and with a limit of one period would make the next one be skipped.
 */
static int64_t timeout_step(struct controller_step *step, const struct service *svc,
			    bool run_is_due, size_t start)
{
	int64_t limit = label_number(&svc->spec.labels, SCHEDULE_TIMEOUT_LABEL);
	int64_t end = limit && job_starts_tasks(svc->job)
			      ? clock_stamp_after(&svc->job->started, svc->job->last_execution,
						  limit, step->clock)
			      : INT64_MAX;
	int64_t earlier;

	if (end <= step->now_ns + (run_is_due ? NS_PER_SEC : 0)) {
		timeout_record(step, svc, service_iteration(svc), is_busy(step->store, svc));
		return end;
	}
	earlier = overdue_tasks_stop(step, svc, limit, start);
	return MIN_OF(end, earlier);
}

/* ---- The controller ---- */

static void cron_service_step(struct controller_cron *c, struct controller_step *step,
			      const char *id, size_t start)
{
	const struct service *svc = store_service(step->store, id);
	int64_t next = INT64_MAX, limit;
	size_t before = step->out->n;
	struct err e = ERR_INIT;
	struct schedule s = {0};

	wakes_clear(&c->wakes, id);
	if (!svc || svc->pending_delete || !svc->job || !svc->job->schedule ||
	    !schedule_is_set(&svc->spec))
		return;
	/* This fails if it was accepted by a manager that had the time zone. */
	if (!schedule_is_suspended(&svc->spec) && schedule_read(&svc->spec, &s, &e) == 0) {
		next = cron_next(&s.cron, s.zone, svc->job->schedule->since / NS_PER_SEC);
		next = next == CRON_NEVER ? INT64_MAX : next * NS_PER_SEC;
	}
	limit = timeout_step(step, svc, next <= step->now_ns, start);
	if (step->out->n > before)
		return;
	if (e.code)
		cron_explain(step, svc, &e);
	if (next <= step->now_ns)
		cron_decide(step, svc, &s);
	else if (MIN_OF(next, limit) < INT64_MAX)
		wakes_set(&c->wakes, id, MIN_OF(next, limit));
}

static int64_t cron_step(struct controller *controller, struct controller_step *step)
{
	struct controller_cron *c = container_of(controller, struct controller_cron, controller);
	size_t start = step->out->n, visits = 0;

	controller_wake(&c->wakes, &c->dirty, step->now_ns);
	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, start) || ++visits > CONTROLLER_VISITS / 50)
			return step->now_ns;
		cron_service_step(c, step, entry->id, start);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->dirty, entry->id);
	}
	return idset_count(&c->dirty) ? step->now_ns : wakes_next(&c->wakes);
}

static void cron_service_event(struct controller *controller, const struct store *s,
			       const struct service *old, const struct service *cur)
{
	struct controller_cron *c = container_of(controller, struct controller_cron, controller);
	const struct service *svc = cur ? cur : old;
	struct schedule read;

	if (!svc->job)
		return;
	/* load the time zone outside the step */
	if (cur && schedule_is_set(&svc->spec))
		(void)schedule_read(&svc->spec, &read, NULL);
	(void)idset_add(&c->dirty, svc->o.id);
}

static void cron_done(struct controller *controller)
{
	struct controller_cron *c = container_of(controller, struct controller_cron, controller);

	idset_done(&c->dirty);
	wakes_done(&c->wakes);
}

static const struct controller_class cron_class = {
	.name = "cron",
	.size = sizeof(struct controller_cron),
	.done = cron_done,
	.derives = {KIND_SERVICE},
	.service = cron_service_event,
	.step = cron_step,
};

struct controller *controller_cron_new(void)
{
	return controller_new(&cron_class);
}
