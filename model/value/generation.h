/*
 * Generations of a swarm.
 *
 * A swarm that is recovered from one manager, or restored from a backup, starts a new generation.
 * A generation records its ancestors and the state in which it left each, so that a node of an
 * earlier generation can tell whether it would lose anything by following. A take-over is a
 * recovery for which the operator has accepted that loss. Generations are stored in the cluster
 * object and sent in sessions and calls.
 */
#pragma once

#include "base/table/table.h"

/* An earlier generation, and the state from which the next one was created. */
struct ancestor {
	uint64_t number;
	char *id;
	char *node;       /* the manager whose Raft log was used; NULL for a backup */
	uint64_t version; /* the store version */
	uint64_t index;   /* the index of the last entry in that log */
	uint64_t term;
	/*
	 * Digests of what clients had written (manager/inventory.h), with and without the last
	 * batch, which may not have been committed.
	 */
	uint64_t digest, digest_before;
	bool copy; /* the log was a copy of the manager's directory */
	struct table_rest *rest;
};
extern const struct table ancestor_table;

struct generation {
	uint64_t number; /* 0: the swarm was never recovered */
	char *id;        /* random, because two recoveries can get the same number */
	char *node;      /* the node on which it was recovered */
	int64_t at;      /* ns since the epoch */
	/*
	 * The rank of the latest take-over, which later recoveries inherit, or 0 if there was none.
	 * It is the time in milliseconds, or one more than the highest known rank.
	 */
	uint64_t takeover;
	LIST_OF(struct ancestor) ancestors; /* the oldest first; at most LIMIT_ANCESTORS */
	struct table_rest *rest;
};
extern const struct table generation_table;

enum generation_order {
	GENERATION_SAME,
	GENERATION_TAKEOVER, /* the other one has taken over */
	GENERATION_NEWER,    /* the other one was recovered from ours */
	GENERATION_OLDER,    /* ours was recovered from the other one, or has taken over */
	GENERATION_RIVAL,    /* both were recovered from the same swarm */
};

/* Returns how `other` relates to `own`. */
enum generation_order generation_compare(const struct generation *own,
					 const struct generation *other);
/*
 * Returns the record of `ancestor` in `g`, or NULL. There is none if an earlier release created
 * `g`, or if the record was dropped at LIMIT_ANCESTORS.
 */
const struct ancestor *generation_ancestor(const struct generation *g,
					   const struct generation *ancestor);
/* Returns whether any recovery between `ancestor` and `g` used a copy of a manager's directory. */
bool generation_is_from_copy(const struct generation *g, const struct generation *ancestor);
/* Appends a copy of `base`, as the record of `g` itself, before `g` becomes its successor. */
void generation_ancestor_add(struct generation *g, const struct ancestor *base);
