/*
 * The orchestrator for replicated services.
 *
 * It keeps one slot per replica, by creating tasks and setting their desired state. Nodes,
 * addresses and failures are left to other controllers. A slot stays occupied even if the restart
 * policy has given up on it. Its newest task shows that, because whichever controller shuts a task
 * down creates the successor in the same batch.
 */
#include "manager/controller/replicated.h"
#include "model/service/service_data.h"

struct controller_replicated {
	struct controller controller;
	struct slots slots;
	struct idset dirty;   /* services */
	struct idset shrinks; /* services that are being scaled down, with their struct shrink */
};

static void shrink_drop(struct controller_replicated *c, struct idset_entry *entry)
{
	if (!entry)
		return;
	shrink_done(entry->pointer);
	free(entry->pointer);
	idset_drop(&c->shrinks, entry);
}

static void empty_all(struct slot_service *tasks, struct controller_step *step, size_t start)
{
	for (size_t i = slots_first_used(tasks); i < tasks->n && controller_fits(step, start); i++)
		if (tasks->v[i].kept)
			controller_slot_remove(step, &tasks->v[i]);
}

static const struct slot *plan_slot(const struct slot_service *tasks, uint64_t number)
{
	return number < tasks->n && tasks->v[number].kept ? &tasks->v[number] : NULL;
}

/* Scales down. The chosen slots are used across steps until the replica count changes. */
static void replicated_shrink(struct shrink *s, const struct slot_service *tasks,
			      const struct service *svc, struct controller_step *step, size_t start,
			      size_t *visits)
{
	size_t want = service_replicas(&svc->spec), excess = tasks->used - want;

	while (s->chosen && s->removed < s->n && !plan_slot(tasks, s->chosen[s->removed]))
		s->removed++;
	if (s->chosen && (s->replicas != want || s->removed == s->n))
		shrink_done(s);
	if (!s->chosen) {
		if (!shrink_read(s, step->store, tasks, visits)) {
			step->behind = true;
			return;
		}
		s->by_number = service_sticky_mode(svc) == STICKY_ALWAYS;
		shrink_choose(s, excess);
		s->replicas = want;
		step->behind = s->n > 0; /* they may have been emptied while others were read */
	}
	for (size_t i = s->removed; i < s->n && excess && controller_fits(step, start); i++) {
		if (plan_slot(tasks, s->chosen[i])) {
			controller_slot_remove(step, plan_slot(tasks, s->chosen[i]));
			excess--;
		}
	}
}

/* Scales up by creating tasks in the lowest free slots. */
static void grow(struct slot_service *tasks, const struct service *svc, size_t missing,
		 struct controller_step *step, size_t start)
{
	for (uint64_t slot = tasks ? slots_first_free(tasks) : 1;
	     missing && controller_fits(step, start); slot++) {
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
				    struct controller_step *step, size_t start, size_t *visits)
{
	const struct service *svc = store_service(step->store, id);
	struct slot_service *tasks = slots_find(&c->slots, id);
	bool removed = !svc || svc->pending_delete;
	size_t used = tasks ? tasks->used : 0, want;
	struct idset_entry *shrink;

	if (!removed && !svc->spec.mode.replicated)
		return;
	want = removed ? 0 : service_replicas(&svc->spec);
	if (used > want && want > 0) {
		shrink = idset_put(&c->shrinks, id);
		if (!shrink->pointer)
			shrink->pointer = xcalloc(1, sizeof(struct shrink));
		replicated_shrink(shrink->pointer, tasks, svc, step, start, visits);
		return;
	}
	shrink_drop(c, idset_find(&c->shrinks, id));
	if (used > want)
		empty_all(tasks, step, start);
	else if (used < want)
		grow(tasks, svc, want - used, step, start);
}

static int64_t replicated_step(struct controller *controller, struct controller_step *step)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);
	size_t start = step->out->n, visits = 0;

	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, start) || ++visits > CONTROLLER_VISITS)
			return step->now_ns;
		replicated_service_step(c, entry->id, step, start, &visits);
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

	/* Any tasks of a new service have events too. */
	if (old || (cur && service_replicas(&cur->spec)))
		(void)idset_add(&c->dirty, (cur ? cur : old)->o.id);
}

static void replicated_done(struct controller *controller)
{
	struct controller_replicated *c =
		container_of(controller, struct controller_replicated, controller);

	IDSET_EACH (entry, &c->shrinks)
		shrink_drop(c, entry);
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
