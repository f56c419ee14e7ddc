/*
 * The orchestrator for replicated services.
 *
 * It keeps one slot per replica, by creating tasks and setting their desired state. Nodes,
 * addresses and failures are left to other controllers. A slot stays occupied even if the restart
 * policy has given up on it. Its newest task shows that, because whichever controller shuts a task
 * down creates the successor in the same batch.
 */
#include "manager/controller/replicated.h"

#include <string.h>

void slot_plan_add(struct slot_plan *p, uint64_t slot)
{
	if ((p->n & (p->n - 1)) == 0)
		p->v = xreallocarray(p->v, p->n ? p->n * 2 : 1, sizeof *p->v);
	p->v[p->n++] = slot;
}

void slot_plan_done(struct slot_plan *p)
{
	free(p->v);
	*p = (struct slot_plan){0};
}

static struct replicated_service *service_find(const struct controller_replicated *c,
					       const char *id)
{
	struct replicated_service *r;

	HASH_FIND(hh, c->services, id, strlen(id), r);
	return r;
}

static struct replicated_service *replicated_service_get(struct controller_replicated *c,
							 const char *id)
{
	struct replicated_service *r = service_find(c, id);

	if (r)
		return r;
	r = xcalloc(1, sizeof *r);
	r->id = xstrdup(id);
	HASH_ADD_KEYPTR(hh, c->services, r->id, strlen(r->id), r);
	return r;
}

static void service_drop(struct controller_replicated *c, struct replicated_service *r)
{
	if (!r)
		return;
	HASH_DEL(c->services, r);
	slot_plan_done(&r->shrink);
	free(r->id);
	free(r);
}

/* Marks every task in the slot for removal, including its history. */
static void slot_empty(const struct slot *slot, struct controller_step *step)
{
	for (size_t i = 0; i < slot->n; i++) {
		const struct task *t = slot_task(slot, i);

		if (t->desired != TASK_REMOVE && controller_is_current(step, &t->o))
			controller_task_desire(step, t, TASK_REMOVE);
	}
}

static void empty_all(const struct slot_service *tasks, struct controller_step *step, size_t start)
{
	for (size_t i = 0; i < tasks->n && controller_fits(step, start); i++)
		if (tasks->v[i].kept)
			slot_empty(&tasks->v[i], step);
}

static const struct slot *plan_slot(const struct slot_service *tasks, uint64_t number)
{
	return number < tasks->n && tasks->v[number].kept ? &tasks->v[number] : NULL;
}

/* Scales down. The list of slots is reused across steps as long as it matches the excess. */
static void replicated_shrink(struct replicated_service *r, const struct slot_service *tasks,
			      size_t excess, struct controller_step *step, size_t start)
{
	struct slot_plan *p = &r->shrink;
	size_t left = 0;

	while (p->pos < p->n && !plan_slot(tasks, p->v[p->pos]))
		p->pos++;
	for (size_t i = p->pos; i < p->n; i++)
		left += plan_slot(tasks, p->v[i]) != NULL;
	if (left != excess) {
		slot_plan_done(p);
		replicated_choose(tasks, excess, p);
	}
	for (size_t i = p->pos; i < p->n && controller_fits(step, start); i++)
		if (plan_slot(tasks, p->v[i]))
			slot_empty(plan_slot(tasks, p->v[i]), step);
}

/* Scales up by creating tasks in the lowest free slots. */
static void grow(const struct slot_service *tasks, const struct service *svc, size_t missing,
		 struct controller_step *step, size_t start)
{
	for (uint64_t slot = 1; missing && controller_fits(step, start); slot++) {
		const struct slot *had = tasks && slot < tasks->n ? &tasks->v[slot] : NULL;
		bool busy;

		if (had && had->kept)
			continue;
		/*
		 * A removed task may still run. Create the new one READY; the restart supervisor
		 * starts it after the old one exits.
		 */
		busy = had && controller_slot_wait(step, svc, had, NULL);
		changes_create(
			step->out,
			&controller_task_new(step, svc, slot, busy ? TASK_READY : TASK_RUNNING)->o);
		missing--;
	}
}

/* Makes one kind of change per step, so that no task is changed twice in a batch. */
static void replicated_service_step(struct controller_replicated *c, const char *id,
				    struct controller_step *step, size_t start)
{
	const struct service *svc = store_service(step->store, id);
	const struct slot_service *tasks = slots_find(&c->slots, id);
	size_t used = tasks ? tasks->used : 0, want;
	struct replicated_service *r;

	if (!svc || svc->pending_delete) {
		if (tasks)
			empty_all(tasks, step, start);
		return;
	}
	if (!svc->spec.mode.replicated)
		return;
	r = replicated_service_get(c, id);
	want = service_replicas(&svc->spec);
	if (used > want) {
		replicated_shrink(r, tasks, used - want, step, start);
		return;
	}
	slot_plan_done(&r->shrink);
	if (used < want)
		grow(tasks, svc, want - used, step, start);
}

static int64_t replicated_step(struct controller *controller, struct controller_step *step)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);
	size_t start = step->out->n, looks = 0;

	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, start) || ++looks > CONTROLLER_LOOKS)
			return step->now_ns;
		replicated_service_step(c, entry->id, step, start);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->dirty, entry->id);
	}
	return idset_count(&c->dirty) ? step->now_ns : CONTROLLER_IDLE;
}

static void replicated_task_event(struct controller *controller, const struct store *s,
				  const struct task *old, const struct task *cur)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);
	const char *service = (cur ? cur : old)->service;

	slots_event(&c->slots, old, cur);
	if (!old || !cur || old->desired != cur->desired)
		(void)idset_add(&c->dirty, service);
}

static void replicated_service_event(struct controller *controller, const struct store *s,
				     const struct service *old, const struct service *cur)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);
	const char *id = (cur ? cur : old)->o.id;

	if (!cur)
		service_drop(c, service_find(c, id));
	(void)idset_add(&c->dirty, id);
}

static void replicated_done(struct controller *controller)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);
	struct replicated_service *r, *next;

	HASH_ITER (hh, c->services, r, next)
		service_drop(c, r);
	idset_done(&c->dirty);
	slots_done(&c->slots);
}

/* Replaying the tasks also finds those whose service no longer exists. */
static const struct controller_class replicated_class = {
	.name = "replicated",
	.size = sizeof(struct controller_replicated),
	.done = replicated_done,
	.derives = {KIND_SERVICE, KIND_TASK},
	.task = replicated_task_event,
	.service = replicated_service_event,
	.step = replicated_step,
};

struct controller *controller_replicated_new(void)
{
	return controller_new(&replicated_class);
}
