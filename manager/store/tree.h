/*
 * A persistent ordered tree of objects, the store's only container.
 *
 * It is a weight-balanced binary tree whose reference-counted nodes are shared between versions. A
 * change copies the path to the affected node and never modifies a shared node. A root can
 * therefore be retained in O(1) and read later, even by another thread while the event loop makes
 * changes. Unshared nodes are modified in place.
 *
 * Balancing follows Adams' trees, with the parameters 3 and 2 from Hirai and Yamamoto (2011).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "model/swarm/object.h"

struct tree {
	unsigned refs; /* accessed only on the event loop */
	unsigned size; /* nodes in this subtree */
	struct tree *left, *right;
	const struct object *object;
	uint64_t rank; /* see struct tree_order */
};

struct tree_order {
	/* Compares two objects. Must not return 0 for different IDs. */
	int (*compare)(const struct object *a, const struct object *b);
	/*
	 * Optional. Returns an abbreviated sort key that never contradicts compare(). Nodes cache
	 * it, so most steps of a search do not dereference an object.
	 */
	uint64_t (*rank)(const struct object *o);
};

/* Compares an object with a key. Negative means that the object precedes all matches. */
typedef int (*tree_match)(const struct object *o, const void *key);

struct tree_key {
	tree_match match;
	const void *key; /* borrowed; must outlive the iteration */
	bool ranked;     /* all matching objects have `rank` */
	uint64_t rank;
};

/* Returns the rank for an order whose first criterion is strcmp() on `text`. */
uint64_t tree_text_rank(const char *text);

/* NULL is the empty tree, here and below. */
struct tree *tree_ref(struct tree *t);
void tree_unref(struct tree *t);

/*
 * Both consume the caller's reference to `t` and return the new root. tree_put() inserts the
 * object, or replaces an equal one, and takes its own reference to it. tree_remove() does nothing
 * if no object is equal to `o`.
 */
struct tree *tree_put(struct tree *t, const struct tree_order *order, const struct object *o);
struct tree *tree_remove(struct tree *t, const struct tree_order *order, const struct object *o);

/* Returns the first object that matches the key, or NULL. */
const struct object *tree_find(const struct tree *t, const struct tree_key *key);
/* Counts the objects that match the key, in O(log n). */
size_t tree_count(const struct tree *t, const struct tree_key *key);
static inline size_t tree_size(const struct tree *t)
{
	return t ? t->size : 0;
}

/* Maximum depth for an in-order iteration. */
#define TREE_DEPTH 64
struct tree_walk {
	const struct tree *path[TREE_DEPTH];
	unsigned depth;
	struct tree_key key; /* `match` is NULL to visit every object */
};
/* Starts an in-order iteration over the objects that match `key`, or all if it is NULL. */
void tree_walk_start(struct tree_walk *w, const struct tree *t, const struct tree_key *key);
const struct object *tree_walk_next(struct tree_walk *w);

/*
 * Incremental freeing, so that dropping a large tree never blocks the event loop. tree_discard()
 * drops a reference and, if it was the last, adds the tree to the list *garbage. tree_collect()
 * frees up to `budget` nodes from the list and returns true if any remain.
 */
void tree_discard(struct tree **garbage, struct tree *t);
bool tree_collect(struct tree **garbage, size_t budget);
