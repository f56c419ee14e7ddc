/*
 * Records the node of each slot of a service with sticky placement (model/value/sticky.h).
 *
 * A slot is bound to a node as soon as its task is assigned, because the task may write to its
 * volumes before any report arrives. Slots keep their nodes when the service is scaled down. The
 * scheduler controller places the slot's later tasks there.
 */
#include "base/limits/service.h"
#include "manager/controller/controller_impl.h"

struct controller_sticky {
	struct controller controller;
	struct idset dirty; /* services */
};

/* What is known about one slot. */
struct evidence {
	const struct sticky_slot *stored;
	const struct task *live;   /* the newest live task on a node that is not down or drained */
	const struct task *newest; /* the newest task that was ever assigned */
};

static void newer_take(const struct task **best, const struct task *t)
{
	if (!*best || t->o.created > (*best)->o.created)
		*best = t;
}

static void evidence_collect(const struct store *s, const struct service *svc,
			     struct evidence slots[LIMIT_STICKY_SLOTS + 1])
{
	const struct task *t;
	struct store_walk w;

	for (size_t i = 0; svc->sticky && i < svc->sticky->slots.n; i++)
		if (svc->sticky->slots.v[i].slot <= LIMIT_STICKY_SLOTS)
			slots[svc->sticky->slots.v[i].slot].stored = &svc->sticky->slots.v[i];
	for (store_walk_service_tasks(&w, s, svc->o.id); (t = store_walk_next(&w));) {
		if (!t->node || t->slot > LIMIT_STICKY_SLOTS)
			continue;
		newer_take(&slots[t->slot].newest, t);
		if (task_is_live(t) && node_keeps_tasks(store_node(s, t->node)))
			newer_take(&slots[t->slot].live, t);
	}
}

static struct sticky_status *status_derive(const struct store *s, const struct service *svc)
{
	auto_free struct evidence *slots = xcalloc(LIMIT_STICKY_SLOTS + 1, sizeof *slots);
	struct sticky_status *status = xcalloc(1, sizeof *status);
	bool outdated = !svc->sticky || sticky_is_outdated(svc->sticky, &svc->spec.labels);
	bool release = svc->sticky && outdated;

	status->reset = xstrdup(outdated ? strmap_get(&svc->spec.labels, STICKY_RESET_LABEL)
					 : svc->sticky->reset);
	evidence_collect(s, svc, slots);
	for (uint64_t i = 0; i <= LIMIT_STICKY_SLOTS; i++) {
		const struct evidence *known = &slots[i];
		const char *node = NULL;

		if (!known->stored && !known->newest)
			continue;
		if (known->live)
			node = known->live->node;
		else if (!release)
			node = known->stored ? known->stored->node : known->newest->node;
		*LIST_ADD(&status->slots) = (struct sticky_slot){.slot = i, .node = xstrdup(node)};
	}
	return status;
}

static void sticky_service_step(struct controller_step *step, const char *id)
{
	const struct service *svc = store_service(step->store, id);
	struct sticky_status *status = NULL;
	struct service *edit;

	if (!svc || svc->pending_delete)
		return;
	if (sticky_mode_of(&svc->spec.labels) != STICKY_OFF)
		status = status_derive(step->store, svc);
	if (status && svc->sticky ? table_equal(&sticky_status_table, status, svc->sticky)
				  : !status && !svc->sticky) {
		table_free(&sticky_status_table, status);
		return;
	}
	edit = object_clone(&svc->o);
	table_free(&sticky_status_table, edit->sticky);
	edit->sticky = status;
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
}

static int64_t sticky_step(struct controller *controller, struct controller_step *step)
{
	struct controller_sticky *c =
		container_of(controller, struct controller_sticky, controller);
	size_t start = step->out->n, looks = 0;

	IDSET_EACH (entry, &c->dirty) {
		size_t before = step->out->n;

		if (!controller_fits(step, start) || looks > CONTROLLER_LOOKS)
			return step->now_ns;
		looks += 1 + store_service_task_count(step->store, entry->id);
		sticky_service_step(step, entry->id);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->dirty, entry->id);
	}
	return idset_count(&c->dirty) ? step->now_ns : CONTROLLER_IDLE;
}

static void service_touch(struct controller *controller, const struct service *svc)
{
	if (svc && (svc->sticky || sticky_mode_of(&svc->spec.labels) != STICKY_OFF))
		(void)idset_add(
			&container_of(controller, struct controller_sticky, controller)->dirty,
			svc->o.id);
}

static void sticky_service_event(struct controller *controller, const struct store *s,
				 const struct service *old, const struct service *cur)
{
	service_touch(controller, cur);
}

static void sticky_task_event(struct controller *controller, const struct store *s,
			      const struct task *old, const struct task *cur)
{
	if (cur && cur->node && !cur->global && (!old || !old->node))
		service_touch(controller, store_service(s, cur->service));
}

/* Rebinds a released slot if its task survived while the node was unavailable. */
static void sticky_node_event(struct controller *controller, const struct store *s,
			      const struct node *old, const struct node *cur)
{
	const struct task *t;
	struct store_walk w;

	if (!old || node_keeps_tasks(old) || !node_keeps_tasks(cur))
		return;
	for (store_walk_node_tasks(&w, s, cur->o.id); (t = store_walk_next(&w));)
		if (task_is_live(t))
			service_touch(controller, store_service(s, t->service));
}

static void sticky_end(struct controller *controller)
{
	idset_done(&container_of(controller, struct controller_sticky, controller)->dirty);
}

static const struct controller_class sticky_class = {
	.name = "sticky",
	.size = sizeof(struct controller_sticky),
	.done = sticky_end,
	.derives = {KIND_SERVICE},
	.node = sticky_node_event,
	.service = sticky_service_event,
	.task = sticky_task_event,
	.step = sticky_step,
};

struct controller *controller_sticky_new(void)
{
	return controller_new(&sticky_class);
}
