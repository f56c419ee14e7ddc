/*
 * Working state of one placement: the nodes that are eligible for a group, and their ranking.
 *
 * place.c builds it, and improve.c uses it too. It is private to the scheduler.
 */
#pragma once

#include "scheduler/spread.h"

/*
 * The arrays live in the scheduler's scratch memory. All but `heap` are indexed by node index. Each
 * leaf of the preference tree owns a slice of `heap`.
 */
struct placing {
	struct sched_needs needs;
	uint32_t *same;
	bool *failing;
	struct sched_rank *heap;
	struct spread_tree tree;
	struct spread_branch **leaves; /* NULL for an ineligible node */
	uint32_t refused[FILTER_MAX];
	bool no_failing;  /* input: exclude nodes on which the template keeps failing */
	bool last_resort; /* input: include the nodes of sched_is_last_resort() */
	bool left_out;    /* such a node is eligible, but was not included */
	size_t tasks;     /* input: if nonzero, the best nodes for this many tasks are sufficient */
	bool shortlisted; /* only those are in the heap, and the other arrays are not filled */
};

/* Filters and ranks the nodes. `p` must be zeroed, except for the inputs. `seed` breaks ties. */
void placing_init(struct scheduler *s, const struct sched_group *g, uint64_t seed, int64_t now_ns,
		  struct placing *p);
void placing_done(struct placing *p);

/*
 * Writes to p->heap at least `n` nodes, among which are the best for `n` tasks, and returns their
 * number. Returns 0 if all nodes must be ranked instead.
 */
size_t sched_shortlist(struct scheduler *s, struct placing *p, size_t n, uint64_t seed,
		       int64_t now_ns);
