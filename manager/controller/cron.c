/*
 * The cron controller, which starts scheduled jobs.
 *
 * At each scheduled time it starts the next iteration, or skips it according to the schedule's
 * policies. The service records the last decision and the time up to which the schedule has been
 * evaluated (JobStatus.Schedule). So no time is handled twice, and a new leader resumes where the
 * old one stopped. A time zone is loaded from the host's database once, when its service is first
 * seen.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "manager/controller/controller_impl.h"
#include "model/service/schedule.h"

struct controller_cron {
	struct controller controller;
	struct idset dirty; /* services */
	struct wakes wakes; /* next scheduled time of each service */
};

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

	if (!svc->job->last_execution)
		return false;
	store_walk_service_tasks(&w, s, svc->o.id);
	while ((t = store_walk_next(&w))) {
		if (t->desired == TASK_REMOVE || task_iteration(t) != service_iteration(svc))
			continue;
		if (task_is_wanted(t) && t->status.state != TASK_COMPLETE)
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

static void iteration_start(struct job_status *job, int64_t now_ns, const char *why)
{
	if (job->last_execution)
		job->iteration.index++;
	job->last_execution = now_ns;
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
		str_set(&state->decision,
			"skipped: no manager was available at the scheduled time");
	} else if (s->overlap == OVERLAP_FORBID && is_busy(step->store, svc)) {
		free(state->decision);
		state->decision = xasprintf("skipped: iteration %" PRIu64 " is not complete",
					    edit->job->iteration.index);
	} else {
		iteration_start(edit->job, now,
				in_time ? ""
					: " late: no manager was available at the scheduled time");
	}
	changes_update(step->out, &svc->o, &edit->o, now);
}

static void cron_explain(struct controller_step *step, const struct service *svc, const char *why)
{
	struct service *edit;

	if (svc->job->schedule->decision && strcmp(svc->job->schedule->decision, why) == 0)
		return;
	edit = object_clone(&svc->o);
	str_set(&edit->job->schedule->decision, why);
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
}

static void cron_service_step(struct controller_cron *c, struct controller_step *step,
			      const char *id)
{
	const struct service *svc = store_service(step->store, id);
	struct err e = ERR_INIT;
	struct schedule s;
	int64_t next;

	wakes_clear(&c->wakes, id);
	if (!svc || svc->pending_delete || !svc->job || !svc->job->schedule ||
	    !schedule_is_set(&svc->spec))
		return;
	/* it was accepted by a manager that had the time zone */
	if (schedule_read(&svc->spec, &s, &e) < 0) {
		cron_explain(step, svc, err_text(&e));
		return;
	}
	next = cron_next(&s.cron, s.zone, svc->job->schedule->since / NS_PER_SEC);
	if (next == CRON_NEVER)
		return;
	if (next > step->now_ns / NS_PER_SEC)
		wakes_set(&c->wakes, id, next * NS_PER_SEC);
	else
		cron_decide(step, svc, &s);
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
		cron_service_step(c, step, entry->id);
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
