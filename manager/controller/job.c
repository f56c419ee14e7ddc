/*
 * The orchestrator for replicated jobs.
 *
 * A job has slots 0 to N-1. Each must complete once per iteration, with a limited number running
 * concurrently. The restart supervisor handles failed tasks. If the restart policy gives up on a
 * slot, the iteration never completes. The next iteration starts once all tasks of the previous one
 * have exited, unless the schedule allows overlap.
 */
#include "manager/controller/controller_impl.h"

struct controller_job {
	struct controller controller;
	struct slots slots;
	struct idset dirty; /* services */
	struct wakes wakes; /* timeouts of jobs whose previous iteration is still stopping */
};

/*
 * Removes the slots that an update cut from the job, including completed ones. Clients wait until
 * the completed count equals the requested count, and would hang if it were higher.
 */
static void excess_remove(struct controller_step *step, const struct service *svc,
			  const struct slot_service *tasks, size_t start)
{
	for (size_t i = (size_t)job_completions(&svc->spec); i < tasks->n; i++) {
		const struct slot *slot = &tasks->v[i];

		for (size_t k = 0; k < slot->n && controller_fits(step, start); k++) {
			const struct task *t = slot_task(slot, k);

			if (t->desired != TASK_REMOVE &&
			    task_iteration(t) == service_iteration(svc) &&
			    controller_is_current(step, &t->o))
				controller_task_desire(step, t, TASK_REMOVE);
		}
	}
}

static void history_retire(struct controller_step *step, const struct service *svc,
			   const struct slot_service *tasks, size_t start)
{
	for (size_t i = 0; i < tasks->n && controller_fits(step, start); i++)
		if (tasks->v[i].n)
			controller_job_retire(step, svc, &tasks->v[i]);
}

/* Returns the time (ns) until which the job waits for earlier iterations to exit, or 0. */
static int64_t earlier_end(struct controller_step *step, const struct service *svc,
			   const struct slot_service *tasks)
{
	int64_t ret = 0;

	for (size_t i = 0; i < tasks->n && service_iteration(svc); i++) {
		const struct slot *slot = &tasks->v[i];

		for (size_t k = 0; k < slot->n; k++)
			ret = MAX_OF(ret, controller_job_wait(step, svc, slot_task(slot, k)));
	}
	return ret;
}

static const struct task *current_of(const struct service *svc, const struct slot_service *tasks,
				     uint64_t slot)
{
	return tasks && slot < tasks->n ? controller_slot_current(svc, &tasks->v[slot]) : NULL;
}

/* Returns true if the slot may still complete: its task is running or will be restarted. */
static bool is_under_way(const struct task *t)
{
	return t && task_is_wanted(t) && t->status.state != TASK_COMPLETE;
}

/*
 * Returns true if the slot needs a task. Either it has none yet, or its replacement task was
 * removed while the job was temporarily smaller.
 */
static bool job_is_open(struct controller_step *step, const struct service *svc,
			const struct slot_service *tasks, uint64_t slot)
{
	const struct task *t = current_of(svc, tasks, slot);

	if (!t)
		return true;
	return !task_is_wanted(t) && !controller_has_given_up(step->store, &tasks->v[slot], svc, t);
}

/* Creates tasks in the lowest open slots, up to the concurrency limit. */
static void controller_job_fill(struct controller_step *step, const struct service *svc,
				const struct slot_service *tasks, size_t start)
{
	uint64_t total = job_completions(&svc->spec), busy = 0;

	for (uint64_t slot = 0; slot < total; slot++)
		busy += is_under_way(current_of(svc, tasks, slot));
	for (uint64_t slot = 0; slot < total && controller_fits(step, start); slot++) {
		bool stops = tasks && slot < tasks->n &&
			     controller_slot_wait(step, svc, &tasks->v[slot], NULL);

		if (busy >= job_concurrency(&svc->spec))
			return;
		if (!job_is_open(step, svc, tasks, slot))
			continue;
		changes_create(step->out, &controller_task_new(step, svc, slot,
							       stops ? TASK_READY : TASK_RUNNING)
						   ->o);
		busy++;
	}
}

static void job_service_step(struct controller_job *c, struct controller_step *step, const char *id,
			     size_t start)
{
	const struct service *svc = store_service(step->store, id);
	const struct slot_service *tasks = slots_find(&c->slots, id);
	size_t before = step->out->n;
	int64_t wait;

	wakes_clear(&c->wakes, id);
	/* The replicated orchestrator removes the tasks of a removed job. */
	if (!svc || svc->pending_delete || !svc->spec.mode.replicated_job)
		return;
	if (tasks)
		history_retire(step, svc, tasks, start);
	if (tasks && step->out->n == before)
		excess_remove(step, svc, tasks, start);
	if (step->out->n > before || !svc->job || !svc->job->last_execution)
		return;
	wait = tasks ? earlier_end(step, svc, tasks) : 0;
	if (wait)
		wakes_set(&c->wakes, id, wait);
	else
		controller_job_fill(step, svc, tasks, start);
}

static int64_t job_step(struct controller *controller, struct controller_step *step)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	size_t start = step->out->n;

	controller_wake(&c->wakes, &c->dirty, step->now_ns);
	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, start))
			return step->now_ns;
		job_service_step(c, step, entry->id, start);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->dirty, entry->id);
	}
	return idset_count(&c->dirty) ? step->now_ns : wakes_next(&c->wakes);
}

static void job_task_event(struct controller *controller, const struct store *s,
			   const struct task *old, const struct task *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	const struct task *t = cur ? cur : old;

	if (!t->iteration || t->global)
		return;
	slots_event(&c->slots, old, cur);
	if (!old || !cur || old->desired != cur->desired || task_state_final(cur->status.state))
		(void)idset_add(&c->dirty, t->service);
}

static void job_service_event(struct controller *controller, const struct store *s,
			      const struct service *old, const struct service *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);
	const struct service *svc = cur ? cur : old;

	if (svc->spec.mode.replicated_job)
		(void)idset_add(&c->dirty, svc->o.id);
}

/* Tasks on a lost node never report their exit, so recheck the jobs that are waiting. */
static void job_node_event(struct controller *controller, const struct store *s,
			   const struct node *old, const struct node *cur)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);

	if (!cur || cur->status.state == NODE_DOWN)
		for (size_t i = 0; i < c->wakes.n; i++)
			(void)idset_add(&c->dirty, c->wakes.heap[i]->id);
}

static void controller_job_done(struct controller *controller)
{
	struct controller_job *c = container_of(controller, struct controller_job, controller);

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
