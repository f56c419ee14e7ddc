/*
 * The invariants of rebalancing, checked at every store version.
 *
 * Relocations respect the parallelism and never worsen the spread. A relocated task stops only once
 * its replacement is running, or once a drain has timed out waiting for a node.
 */
#include "sim/sim_services_impl.h"

#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/service.h"

bool relocation_is_open(const struct task *t)
{
	return t->relocation && t->relocation->of && !t->relocation->up && !t->relocation->failed &&
	       task_is_wanted(t);
}

bool drain_is_over(const struct task *t)
{
	int64_t wait_ms = t->desired == TASK_READY ? LIMIT_DRAIN_HOLD_MS : LIMIT_DRAIN_WAIT_MS;

	return !t->relocation->run && t->status.state < TASK_ASSIGNED && t->status.err &&
	       t->relocation->up - t->o.created >= wait_ms * NS_PER_MS;
}

/* Returns true if a relocation in progress will replace the task. */
static bool is_leaving(const struct store *s, const struct task *t)
{
	const struct task *other;
	struct store_walk w;

	for (store_walk_service_tasks(&w, s, t->service); (other = store_walk_next(&w));)
		if (relocation_is_open(other) && task_is_live(other) &&
		    strcmp(other->relocation->of, t->o.id) == 0)
			return true;
	return false;
}

/*
 * Checks that a new relocation leaves its destination with no more tasks than its source had.
 * Changes in the same version count in the relocation's favour, because it may have been decided
 * before them.
 */
void check_relocation(struct manager_life *m, const struct task *new)
{
	const struct store *s = replica_store(m->replica);
	const struct task *old = store_task(s, new->relocation->of), *t;
	struct store_walk w;
	size_t from = 0, to = 0;

	if (!new->relocation->run || !old || !old->node || !new->node)
		return;
	for (store_walk_service_tasks(&w, s, new->service); (t = store_walk_next(&w));) {
		bool fresh = t->o.version.index == new->o.version.index;

		if (!t->node || t == new || (t != old && is_leaving(s, t)))
			continue;
		from += strcmp(t->node, old->node) == 0 && (task_is_live(t) || fresh);
		to += strcmp(t->node, new->node) == 0 && task_is_live(t) && !fresh;
	}
	if (to + 1 > from)
		sim_fail(m->services->sim,
			 "task %s of %s moves from a node with %zu to one with %zu others",
			 new->o.id, new->service, from, to);
}

static bool has_open_update(const struct service *svc)
{
	const struct update_status *u = svc->update_status;

	return u && u->state != UPDATE_COMPLETED && u->state != UPDATE_ROLLBACK_COMPLETED;
}

static bool must_leave(const struct store *s, const struct task *t)
{
	const struct node *n = t->node ? store_node(s, t->node) : NULL;

	return !n || n->status.state == NODE_DOWN;
}

static void check_service(struct sim *sim, const struct store *s, const struct service *svc)
{
	struct update_rules rules;
	const struct task *t, *old;
	struct store_walk w;
	uint64_t n = 0;

	update_rules_of(svc->spec.update, &rules);
	for (store_walk_service_tasks(&w, s, svc->o.id); (t = store_walk_next(&w));) {
		if (!relocation_is_open(t) || !task_is_live(t))
			continue;
		n += svc->rebalance && t->relocation->run == svc->rebalance->number;
		old = store_task(s, t->relocation->of);
		if (old && old->desired == TASK_SHUTDOWN && old->status.state == TASK_RUNNING &&
		    t->status.state != TASK_RUNNING && !must_leave(s, old) && !has_open_update(svc))
			sim_fail(sim, "task %s was stopped before its replacement %s was running",
				 old->o.id, t->o.id);
	}
	if (n > (rules.parallelism == UINT64_MAX ? 1 : rules.parallelism))
		sim_fail(sim, "%" PRIu64 " tasks of %s are moved at once", n, svc->o.id);
}

void check_relocations(struct sim *sim, const struct store *s)
{
	const struct service *svc;
	struct store_walk w;

	for (store_walk_kind(&w, s, KIND_SERVICE); (svc = store_walk_next(&w));)
		if (!svc->pending_delete)
			check_service(sim, s, svc);
}
