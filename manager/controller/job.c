/*
 * The orchestrator for replicated jobs.
 *
 * A job has slots 0 to N-1. Each must complete once per iteration, with a limited number running
 * concurrently. The restart supervisor handles failed tasks. If the restart policy gives up on a
 * slot, the iteration never completes. The next iteration starts once all tasks of the previous one
 * have exited, unless the schedule allows overlap.
 *
 * All slots are scanned when the service changes. After that, only those whose tasks change are
 * examined again.
 */
#include <stdio.h>

#include "manager/controller/controller_impl.h"
#include "manager/controller/job_one_off.h"
#include "model/service/schedule.h"

/* What is known about a job's slots. The sets are keyed by slot number. */
struct job_slots {
	size_t scanned;        /* the next slot to scan */
	struct idset touched;  /* to be examined */
	struct idset busy;     /* those that count against the concurrency */
	struct idset earlier;  /* those with a task of an earlier iteration that may still run */
	uint64_t closed_below; /* no lower slot needs a task, unless it is touched */
};

struct controller_job {
	struct controller controller;
	struct slots slots;
	struct idset jobs;  /* services, with their struct job_slots */
	struct idset dirty; /* services */
	struct wakes wakes; /* timeouts of jobs whose previous iteration is still stopping */
};

/* The context of one step for one job. */
struct job_step {
	struct controller_step *step;
	size_t start, *visits;
	const struct service *svc;
	const struct slot_service *tasks; /* NULL if it has none */
	struct job_slots *known;
};

static void job_slots_drop(struct controller_job *c, struct idset_entry *entry)
{
	struct job_slots *known = entry ? entry->pointer : NULL;

	if (!known)
		return;
	idset_done(&known->touched);
	idset_done(&known->busy);
	idset_done(&known->earlier);
	free(known);
	idset_drop(&c->jobs, entry);
}

static void slot_set_put(struct idset *set, size_t slot, bool member)
{
	char key[IDSET_ID_MAX];

	if (!member && !idset_count(set))
		return;
	(void)snprintf(key, sizeof key, "%zu", slot);
	if (member)
		idset_put(set, key)->number = slot;
	else
		(void)idset_remove(set, key);
}

/* Charges one slot to the step's budget. If that is exhausted, the job stays dirty. */
static bool job_visit_fits(struct job_step *s)
{
	bool fits = controller_fits(s->step, s->start) && ++*s->visits <= CONTROLLER_VISITS;

	s->step->behind |= !fits;
	return fits;
}

/* ---- One slot ---- */

static const struct slot *job_slot(const struct job_step *s, size_t number)
{
	static const struct slot empty;

	return s->tasks && number < s->tasks->n ? &s->tasks->v[number] : &empty;
}

/*
 * Empties a slot that an update cut from the job, even if it has completed. Clients wait until the
 * completed count equals the requested count, and would hang if it were higher.
 */
static void excess_remove(struct job_step *s, const struct slot *slot)
{
	for (size_t i = 0; i < slot->n; i++) {
		const struct task *t = slot_task(slot, i);

		if (t->desired != TASK_REMOVE && task_iteration(t) == service_iteration(s->svc) &&
		    controller_is_current(s->step, &t->o))
			controller_task_desire(s->step, t, TASK_REMOVE);
	}
}

static bool slot_has_earlier(const struct service *svc, const struct slot *slot)
{
	for (size_t i = 0; i < slot->n; i++)
		if (task_iteration(slot_task(slot, i)) < service_iteration(svc) &&
		    !task_is_over(slot_task(slot, i)))
			return true;
	return false;
}

/* Returns true if the slot may still complete: its task is running or will be restarted. */
static bool slot_may_complete(const struct task *t)
{
	return t && task_is_wanted(t) && t->status.state != TASK_COMPLETE;
}

/*
 * Returns true if the slot needs a task. Either it has none yet, or its replacement task was
 * removed while the job was temporarily smaller.
 */
static bool job_is_open(const struct job_step *s, const struct slot *slot)
{
	const struct task *t = controller_slot_current(s->svc, slot);

	return !t ||
	       (!task_is_wanted(t) && !controller_has_given_up(s->step->store, slot, s->svc, t) &&
		!controller_job_is_done(s->step->store, slot, service_iteration(s->svc)));
}

/* Retires the slot's old tasks and records its state. Returns false if it must be examined again.
 */
static bool job_slot_step(struct job_step *s, size_t number)
{
	const struct slot *slot = job_slot(s, number);
	bool counts = number < job_completions(&s->svc->spec);
	size_t before = s->step->out->n;

	controller_job_retire(s->step, s->svc, slot);
	if (!counts)
		excess_remove(s, slot);
	slot_set_put(&s->known->busy, number,
		     counts && slot_may_complete(controller_slot_current(s->svc, slot)));
	slot_set_put(&s->known->earlier, number, slot_has_earlier(s->svc, slot));
	if (number < s->known->closed_below && job_is_open(s, slot))
		s->known->closed_below = number;
	return controller_is_clean(s->step, before);
}

/* ---- One job ---- */

/* Examines the touched slots and those not yet scanned. Returns true if all are settled. */
static bool job_slots_step(struct job_step *s)
{
	struct job_slots *known = s->known;

	IDSET_EACH (entry, &known->touched) {
		if (!job_visit_fits(s))
			return false;
		if (job_slot_step(s, entry->number))
			idset_drop(&known->touched, entry);
	}
	for (; s->tasks && known->scanned < s->tasks->n; known->scanned++) {
		if (!job_visit_fits(s))
			return false;
		if (!job_slot_step(s, known->scanned))
			slot_set_put(&known->touched, known->scanned, true);
	}
	s->step->behind = idset_count(&known->touched) > 0;
	return !s->step->behind;
}

/* Returns a time (ns) until which the job waits for a task of an earlier iteration, or 0. */
static int64_t earlier_end(const struct job_step *s)
{
	int64_t until = 0;

	for (struct idset_entry *at = s->known->earlier.head; at && !until; at = at->next) {
		const struct slot *slot = job_slot(s, at->number);

		for (size_t i = 0; i < slot->n && !until; i++)
			until = controller_job_wait(s->step, s->svc, slot_task(slot, i));
	}
	return until;
}

/* Creates tasks in the lowest open slots, up to the concurrency limit. */
static void controller_job_fill(struct job_step *s)
{
	uint64_t total = job_completions(&s->svc->spec), busy = idset_count(&s->known->busy);

	for (uint64_t i = s->known->closed_below; i < total; i++) {
		const struct slot *slot = job_slot(s, i);
		enum task_state desired;

		if (busy >= job_concurrency(&s->svc->spec) || !job_visit_fits(s))
			return;
		if (!job_is_open(s, slot)) {
			s->known->closed_below += i == s->known->closed_below;
			continue;
		}
		desired = controller_slot_wait(s->step, s->svc, slot, NULL) ||
					  controller_job_is_in_doubt(s->svc, slot, NULL)
				  ? TASK_READY
				  : TASK_RUNNING;
		changes_create(s->step->out, &controller_task_new(s->step, s->svc, i, desired)->o);
		busy++;
	}
}

static void job_service_step(struct controller_job *c, struct job_step *s, const char *id)
{
	const struct service *svc = store_service(s->step->store, id);
	struct idset_entry *entry;
	int64_t wait;

	wakes_clear(&c->wakes, id);
	/* The replicated orchestrator removes the tasks of a removed job. */
	if (!svc || svc->pending_delete || !svc->spec.mode.replicated_job)
		return;
	if (svc->one_off) {
		wait = job_one_off_step(s->step, svc);
		if (wait)
			wakes_set(&c->wakes, id, wait);
		return;
	}
	entry = idset_put(&c->jobs, id);
	if (!entry->pointer)
		entry->pointer = xcalloc(1, sizeof(struct job_slots));
	s->svc = svc;
	s->tasks = slots_find(&c->slots, id);
	s->known = entry->pointer;
	if (!job_slots_step(s) || !svc->job || !job_starts_tasks(svc->job))
		return;
	wait = earlier_end(s);
	if (wait)
		wakes_set(&c->wakes, id, wait);
	else
		controller_job_fill(s);
}

static int64_t job_step(struct controller *controller, struct controller_step *step)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	size_t visits = 0;
	struct job_step s = {.step = step, .start = step->out->n, .visits = &visits};

	controller_wake(&c->wakes, &c->dirty, step->now_ns);
	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, s.start) || ++visits > CONTROLLER_VISITS)
			return step->now_ns;
		job_service_step(c, &s, entry->id);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->dirty, entry->id);
	}
	return idset_count(&c->dirty) ? step->now_ns : wakes_next(&c->wakes);
}

/* ---- Events ---- */

static void job_task_event(struct controller *controller, const struct store *s,
			   const struct task *old, const struct task *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	const struct task *t = cur ? cur : old;
	struct idset_entry *entry;
	struct job_slots *known;

	if (!t->iteration || t->global)
		return;
	slots_event(&c->slots, old, cur);
	if (old && cur && old->desired == cur->desired && !task_state_final(cur->status.state))
		return;
	(void)idset_add(&c->dirty, t->service);
	entry = idset_find(&c->jobs, t->service);
	known = entry ? entry->pointer : NULL;
	if (known && t->slot < known->scanned)
		slot_set_put(&known->touched, t->slot, true);
}

static void job_service_event(struct controller *controller, const struct store *s,
			      const struct service *old, const struct service *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	const struct service *svc = cur ? cur : old;

	if (!svc->spec.mode.replicated_job)
		return;
	job_slots_drop(c, idset_find(&c->jobs, svc->o.id));
	(void)idset_add(&c->dirty, svc->o.id);
}

/* Tasks on a lost node never report their exit, so recheck the jobs that are waiting. */
static void job_node_event(struct controller *controller, const struct store *s,
			   const struct node *old, const struct node *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);

	if (!node_keeps_tasks(cur))
		IDSET_EACH (entry, &c->wakes.ids)
			(void)idset_add(&c->dirty, entry->id);
}

static void controller_job_done(struct controller *controller)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);

	IDSET_EACH (entry, &c->jobs)
		job_slots_drop(c, entry);
	slots_done(&c->slots);
	idset_done(&c->dirty);
	wakes_done(&c->wakes);
}

static const struct controller_class job_class = {
	.name = "job",
	.size = sizeof(struct controller_job),
	.done = controller_job_done,
	.derives = {KIND_SERVICE, KIND_TASK},
	.task = job_task_event,
	.service = job_service_event,
	.node = job_node_event,
	.step = job_step,
};

struct controller *controller_job_new(void)
{
	return controller_new(&job_class);
}
