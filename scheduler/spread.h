/*
 * The tree of placement preferences.
 *
 * Each preference is one level of the tree, and each value that nodes have for its label is a
 * branch. A missing label counts as "". At each level a task goes to the branch with the fewest
 * tasks of the service, and in the leaf to the top node of the heap. Without preferences, the root
 * is the only leaf.
 */
#pragma once

#include "base/hash.h"
#include "scheduler/impl.h"

struct spread_branch {
	char *value;
	uint64_t tie;
	uint64_t tasks;  /* the service's tasks on all nodes below, eligible or not */
	size_t eligible; /* number of eligible nodes below */
	struct spread_branch *parent;
	struct spread_branch *children; /* hashed by value */
	struct sched_rank *heap;        /* leaves only: a heap with `n` entries */
	size_t n;
	UT_hash_handle hh;
};

struct spread_tree {
	struct constraints keys;
	uint64_t seed; /* breaks ties */
	struct spread_branch root;
};

/* Initialises an empty tree for the preferences in `p`, which may be NULL. */
void spread_init(struct spread_tree *t, const struct placement *p, uint64_t seed);
void spread_done(struct spread_tree *t);
/*
 * Returns the node's leaf, creating it if needed, and adds `tasks` to the leaf and its ancestors.
 */
struct spread_branch *spread_leaf(struct spread_tree *t, const struct node *n, uint64_t tasks);
/* Counts one more eligible node in the leaf. */
void spread_count_eligible(struct spread_branch *leaf);
/* Gives each leaf its slice of `heap`, which must have space for all eligible nodes. */
void spread_layout(struct spread_tree *t, struct sched_rank *heap);
/* Adds an eligible node to its leaf, after spread_layout(). */
void spread_put(struct spread_branch *leaf, const struct sched_rank *r);
/* Heapifies the leaves. Call it once all eligible nodes have been added. */
void spread_ready(struct spread_tree *t);
/* Returns the leaf whose top node should take the next task, or NULL if no node is eligible. */
struct spread_branch *spread_best(struct spread_tree *t);
/* Like spread_best(), below a branch that has at least one eligible node. */
struct spread_branch *spread_best_below(struct spread_branch *b);
/* Returns the child with the fewest tasks among those with an eligible node, or NULL. */
struct spread_branch *spread_least(struct spread_branch *b);
/*
 * Updates the tree after the leaf's top node took a task and the caller updated its rank. `fits`
 * tells whether the node is still eligible.
 */
void spread_took(struct spread_branch *leaf, bool fits);
