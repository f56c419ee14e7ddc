/*
 * The volumes controller's view of nodes and time: which node can take a slot, and which is lost.
 */
#include "base/clock.h"
#include "base/str.h"
#include "manager/controller/holds.h"
#include "manager/controller/volumes_impl.h"
#include "manager/rules/service_affinity.h"
#include "manager/rules/volume_orders.h"

char *slot_step_id(const struct slot_step *x, const char *prefix)
{
	char id[ID_CLUSTER_LEN + 1];

	x->step->new_id(x->step->new_id_arg, id);
	return xasprintf("%s%s", prefix, id);
}

bool slot_step_reached(struct slot_step *x, int64_t at_ns)
{
	if (x->step->now_ns < at_ns)
		x->wake_ns = MIN_OF(x->wake_ns, at_ns);
	return x->step->now_ns >= at_ns;
}

bool slot_step_elapsed(struct slot_step *x, int64_t since_ns, int64_t seconds)
{
	return since_ns > x->step->now_ns ||
	       slot_step_reached(x, time_after(x->step->gap, since_ns, seconds * NS_PER_SEC));
}

bool slot_node_is_lost(struct slot_step *x, const char *node, int64_t seconds)
{
	const struct node *n = store_node(x->store, str_or_empty(node));

	if (!n || n->status.state != NODE_DOWN)
		return !n;
	return !seconds || slot_step_elapsed(x, n->o.updated, seconds);
}

int slot_target_fits(const struct slot_step *x, const char *node, struct err *e)
{
	const struct node *n = store_node(x->store, node);
	auto_buf why = BUF_INIT(SCHED_WHY_MAX);
	struct scheduler *sched;
	const struct task *t;
	struct sched_group g;
	struct store_walk w;
	int rc = slot_target_check(x->store, x->svc, x->d, n, e);

	if (rc < 0 || str_same(node, x->d->node) || !controller_service_group(x->store, x->svc, &g))
		return rc;
	sched = scheduler_new();
	scheduler_node_set(sched, n);
	for (store_walk_node_tasks(&w, x->store, node); (t = store_walk_next(&w));)
		(void)controller_holds_event(sched, x->store, NULL, t);
	service_affinity_rules(x->store, x->svc, &g.rules);
	if (!scheduler_place_on(sched, &g, node, &why))
		rc = err_set(e, -EINVAL, "the task does not fit on node %.64s: %s",
			     node_id_name(x->store, node), buf_text(&why));
	scheduler_rollback(sched);
	scheduler_free(sched);
	service_affinity_done(&g.rules);
	return rc;
}

static void copy_count(void *counts, const char *node)
{
	idset_put(counts, node)->number++;
}

const char *slot_target_choose(const struct slot_step *x, bool workers_first, struct err *e)
{
	struct err why = ERR_INIT;
	uint64_t best_rank = UINT64_MAX;
	struct idset copies = {0}; /* how many each node has, or is about to get */
	const struct slot_data *d;
	const char *best = NULL;
	const struct node *n;
	struct store_walk w;

	for (store_walk_kind(&w, x->store, KIND_SLOT_DATA); (d = store_walk_next(&w));)
		slot_data_nodes(d, copy_count, &copies);
	for (store_walk_kind(&w, x->store, KIND_NODE); (n = store_walk_next(&w));) {
		uint64_t rank = (uint64_t)(n->description.disk_pressure != NULL) << 49 |
				(uint64_t)(workers_first && n->manager) << 48 |
				(uint64_t)idset_put(&copies, n->o.id)->number << 32 |
				store_node_counts(x->store, n->o.id).live;

		if (rank >= best_rank || str_same(n->o.id, x->d->node) ||
		    slot_target_fits(x, n->o.id, &why) < 0)
			continue;
		best = n->o.id;
		best_rank = rank;
	}
	idset_done(&copies);
	if (!best)
		(void)err_set(e, -EINVAL, "no other node can run the task: %.400s",
			      why.code ? why.msg : "the swarm has no other node");
	return best;
}
