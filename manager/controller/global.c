/*
 * The orchestrator for global services and global jobs.
 *
 * It creates a task for every node that the constraints and platforms allow, even if the node lacks
 * free resources, and shuts down tasks on nodes that no longer qualify. A paused node keeps its
 * tasks. The restart supervisor handles failed tasks and nodes that are down or drained; this
 * controller creates a new task when such a node returns.
 */
#include <string.h>

#include "manager/controller/controller_impl.h"

struct controller_global {
	struct controller controller;
	struct slots slots;
	struct idset all;      /* all global services and jobs */
	struct idset services; /* dirty: reconcile on every node */
	struct idset nodes;    /* dirty: reconcile every service */
};

static void slot_desire(struct controller_step *step, const struct slot *slot,
			enum task_state desired)
{
	for (size_t i = 0; i < slot->n; i++) {
		const struct task *t = slot_task(slot, i);

		if (t->desired < desired && (desired == TASK_REMOVE || task_is_wanted(t)) &&
		    controller_is_current(step, &t->o))
			controller_task_desire(step, t, desired);
	}
}

/* Shuts down the current iteration's wanted tasks other than `keep`. There should be none. */
static void slot_heal(struct controller_step *step, const struct service *svc,
		      const struct slot *slot, const struct task *keep)
{
	for (size_t i = 0; i < slot->n; i++) {
		const struct task *t = slot_task(slot, i);

		if (t != keep && task_is_wanted(t) && task_iteration(t) == service_iteration(svc) &&
		    controller_is_current(step, &t->o))
			controller_task_desire(step, t, TASK_SHUTDOWN);
	}
}

static void task_make(struct controller_step *step, const struct service *svc,
		      const struct slot *slot, const char *node)
{
	bool busy = slot && controller_slot_wait(step, svc, slot, NULL);

	changes_create(
		step->out,
		&controller_task_new_on(step, svc, node, busy ? TASK_READY : TASK_RUNNING)->o);
}

/* Reconciles one service on one node. */
static void pair_step(struct controller_global *c, struct controller_step *step,
		      const struct service *svc, const struct node *n)
{
	const struct slot *slot = slots_at_node(&c->slots, svc->o.id, n->o.id);
	const struct task *newest = controller_slot_current(svc, slot);
	size_t before = step->out->n;

	if (slot && service_is_job(&svc->spec))
		controller_job_retire(step, svc, slot);
	if (!node_keeps_tasks(n) || n->spec.availability == AVAILABILITY_PAUSE)
		return;
	if (svc->job && !svc->job->last_execution)
		return; /* a scheduled job that has not started yet */
	if (!controller_global_fits(svc, n)) {
		if (slot && step->out->n == before)
			slot_desire(step, slot, TASK_SHUTDOWN);
		return;
	}
	if (slot && newest && task_is_wanted(newest)) {
		/* Only for jobs: the updater handles duplicate tasks of a service. */
		if (step->out->n == before && service_is_job(&svc->spec))
			slot_heal(step, svc, slot, newest);
	} else if (!newest || !controller_has_given_up(step->store, slot, svc, newest)) {
		/* if it has given up, only an update starts another */
		task_make(step, svc, slot, n->o.id);
	}
}

/* Removes all of the service's tasks, or only those on removed nodes. */
static void tasks_remove(struct controller_global *c, struct controller_step *step, const char *id,
			 bool gone_nodes_alone, size_t start)
{
	const struct slot_service *tasks = slots_find(&c->slots, id);

	if (!tasks)
		return;
	for (struct slot_node *at = tasks->nodes; at && controller_fits(step, start);
	     at = at->hh.next)
		if (!gone_nodes_alone || !store_node(step->store, at->id))
			slot_desire(step, &at->slot, TASK_REMOVE);
}

static void global_service_step(struct controller_global *c, struct controller_step *step,
				const char *id, size_t start)
{
	const struct service *svc = store_service(step->store, id);
	const struct node *n;
	struct store_walk w;

	if (!svc || svc->pending_delete) {
		tasks_remove(c, step, id, false, start);
		return;
	}
	if (!service_is_global(&svc->spec))
		return;
	tasks_remove(c, step, id, true, start);
	store_walk_kind(&w, step->store, KIND_NODE);
	while (controller_fits(step, start) && (n = store_walk_next(&w)))
		pair_step(c, step, svc, n);
}

/* Removes the service's tasks from a removed node, which will never report again. */
static void node_empty(struct controller_global *c, struct controller_step *step,
		       const char *service, const char *node)
{
	const struct slot *slot = slots_at_node(&c->slots, service, node);

	if (slot)
		slot_desire(step, slot, TASK_REMOVE);
}

static void node_step(struct controller_global *c, struct controller_step *step, const char *id,
		      size_t start)
{
	const struct node *n = store_node(step->store, id);

	IDSET_EACH (entry, &c->all) {
		const struct service *svc = store_service(step->store, entry->id);

		if (!controller_fits(step, start))
			return;
		if (!svc || svc->pending_delete)
			continue;
		if (n)
			pair_step(c, step, svc, n);
		else
			node_empty(c, step, entry->id, id);
	}
}

static int64_t global_step(struct controller *controller, struct controller_step *step)
{
	struct controller_global *c =
		container_of(controller, struct controller_global, controller);
	struct idset *const sets[] = {&c->nodes, &c->services};
	size_t start = step->out->n, looks = 0;

	for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
		IDSET_EACH (entry, sets[i]) {
			size_t before = step->out->n;

			/*
			 * A dirty node and a dirty service could create the same task, so handle
			 * only one of the two sets per batch.
			 */
			if (!controller_fits(step, start) || looks > CONTROLLER_LOOKS ||
			    (i == 1 && step->out->n > start && idset_count(&c->nodes)))
				return step->now_ns;
			looks += 1 + store_count(step->store, i ? KIND_NODE : KIND_SERVICE);
			if (i)
				global_service_step(c, step, entry->id, start);
			else
				node_step(c, step, entry->id, start);
			if (controller_is_clean(step, before))
				(void)idset_remove(sets[i], entry->id);
		}
	}
	return idset_count(&c->nodes) || idset_count(&c->services) ? step->now_ns : CONTROLLER_IDLE;
}

/* ---- Events ---- */

static void global_task_event(struct controller *controller, const struct store *s,
			      const struct task *old, const struct task *cur)
{
	struct controller_global *c =
		container_of(controller, struct controller_global, controller);
	const struct task *t = cur ? cur : old;

	if (!t->global)
		return;
	slots_event(&c->slots, old, cur);
	if (!old || !cur || old->desired != cur->desired)
		(void)idset_add(&c->services, t->service);
}

static void global_service_event(struct controller *controller, const struct store *s,
				 const struct service *old, const struct service *cur)
{
	struct controller_global *c =
		container_of(controller, struct controller_global, controller);
	const struct service *svc = cur ? cur : old;

	if (!service_is_global(&svc->spec))
		return;
	(void)idset_add(&c->services, svc->o.id);
	if (cur)
		(void)idset_add(&c->all, svc->o.id);
	else
		(void)idset_remove(&c->all, svc->o.id);
}

static void global_node_event(struct controller *controller, const struct store *s,
			      const struct node *old, const struct node *cur)
{
	struct controller_global *c =
		container_of(controller, struct controller_global, controller);

	(void)idset_add(&c->nodes, (cur ? cur : old)->o.id);
}

static void global_done(struct controller *controller)
{
	struct controller_global *c =
		container_of(controller, struct controller_global, controller);

	slots_done(&c->slots);
	idset_done(&c->all);
	idset_done(&c->services);
	idset_done(&c->nodes);
}

/* Nodes need no replay, because a dirty service is reconciled on every node. */
static const struct controller_class global_class = {
	.name = "global",
	.size = sizeof(struct controller_global),
	.done = global_done,
	.derives = {KIND_SERVICE, KIND_TASK},
	.task = global_task_event,
	.service = global_service_event,
	.node = global_node_event,
	.step = global_step,
};

struct controller *controller_global_new(void)
{
	return controller_new(&global_class);
}
