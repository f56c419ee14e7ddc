/*
 * Finding a better node for a running task.
 *
 * This evaluates each node that runs the service, using the same tree and ranking as place.c. A
 * relocation must be a strict improvement, so that rebalancing terminates: afterwards, the
 * destination must still have fewer tasks than the source had before.
 */
#include "scheduler/placing.h"

#include <stdlib.h>

/* The benefit of relocating one of a node's tasks. */
struct gain {
	size_t level;  /* preference level, from 0; then the node's service count; then its total */
	uint64_t gap;  /* how many more tasks the source has than the destination */
	uint32_t load; /* all tasks on the source node */
	uint64_t serial;
	const struct sched_node *from, *to;
};

static bool node_may_be_source(const struct node *n)
{
	return n && n->status.state == NODE_READY && n->spec.availability != AVAILABILITY_DRAIN;
}

/*
 * Compares the node with the best node of its leaf, by the service's tasks and then by all tasks.
 * Returns false if a relocation gains nothing.
 */
static bool leaf_gain(const struct spread_branch *leaf, size_t level, uint32_t same,
		      struct gain *ret)
{
	const struct sched_rank *best = leaf->n ? &leaf->heap[0] : NULL;

	if (!best)
		return false;
	if (best->same + 1 < same) {
		ret->level = level;
		ret->gap = same - best->same;
	} else if (best->same + 1 == same && best->total + 1 < ret->load) {
		ret->level = level + 1;
		ret->gap = ret->load - best->total;
	} else {
		return false;
	}
	ret->to = best->node;
	return true;
}

/* Finds the level nearest the root at which a task could be relocated to a less loaded branch. */
static bool node_gain(struct placing *p, const struct sched_node *from, struct gain *ret)
{
	struct spread_branch *leaf = spread_leaf(&p->tree, from->n, 0);
	size_t level = p->tree.keys.n;
	bool any;

	if (p->same[from->index] == 1 && sched_is_needed_on(&p->needs, from))
		return false;
	*ret = (struct gain){.load = from->active, .serial = from->serial, .from = from};
	any = leaf_gain(leaf, level, p->same[from->index], ret);
	for (struct spread_branch *b = leaf; b->parent; b = b->parent) {
		struct spread_branch *least = spread_least(b->parent);

		level--;
		if (!least || least->tasks + 1 >= b->tasks)
			continue;
		ret->level = level;
		ret->gap = b->tasks - least->tasks;
		ret->to = spread_best_below(least)->heap[0].node;
		any = true;
	}
	return any;
}

static int by_gain(const void *pa, const void *pb)
{
	const struct gain *a = pa, *b = pb;

	if (a->level != b->level)
		return a->level < b->level ? -1 : 1;
	if (a->gap != b->gap)
		return a->gap > b->gap ? -1 : 1;
	if (a->load != b->load)
		return a->load > b->load ? -1 : 1;
	return a->serial < b->serial ? -1 : a->serial > b->serial;
}

bool scheduler_improve(struct scheduler *s, const struct sched_group *g, int64_t now_ns,
		       bool (*may_leave)(void *arg, const char *node), void *arg,
		       struct sched_relocation *ret)
{
	const struct sched_service *service = sched_service_find(s, g->service);
	size_t max = service ? service->n_counts : 0, n = 0;
	struct placing p = {.no_failing = true};
	struct gain *gains;
	bool found = false;

	if (!max)
		return false;
	gains = xcalloc(max, sizeof *gains);
	placing_init(s, g, sched_hash(g->service), now_ns, &p);
	for (size_t i = 0; i < service->cap_counts; i++)
		if (service->counts[i].node && node_may_be_source(service->counts[i].node->n) &&
		    node_gain(&p, service->counts[i].node, &gains[n]))
			n++;
	qsort(gains, n, sizeof *gains, by_gain);
	for (size_t i = 0; i < n && !found; i++) {
		if (!may_leave(arg, gains[i].from->id))
			continue;
		*ret = (struct sched_relocation){gains[i].from->id, gains[i].to->id};
		found = true;
	}
	placing_done(&p);
	free(gains);
	return found;
}
