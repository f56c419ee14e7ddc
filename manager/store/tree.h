/*
 * A persistent ordered tree of objects, the store's only container.
 *
 * It is a B+ tree whose reference-counted nodes are shared between versions. A change never
 * modifies a shared node, but copies the path to the affected leaf. A root can therefore be
 * retained in O(1) and read later, even by another thread while the event loop makes changes.
 * Unshared nodes are modified in place.
 *
 * The nodes are wide because cache misses dominate the cost of a search: a million objects take
 * four or five levels, of which the upper ones stay in the cache.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "model/swarm/object.h"

/* NULL is the empty tree. */
struct tree;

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

/*
 * A nest is an entry that holds a tree of its own. It is the start of a single allocation, which
 * the tree frees with the last reference. Nests do not contain further nests.
 */
#define TREE_NEST KIND_LIMIT
struct tree_nest {
	struct object o; /* its kind is TREE_NEST */
	struct tree *tree;
};

/* Returns the rank for an order whose first criterion is strcmp() on `text`. */
uint64_t tree_text_rank(const char *text);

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
/*
 * Returns the only object that matches the key, for changing it in place. Returns NULL if there is
 * none, or if anything but this version of the tree refers to it.
 */
struct object *tree_find_unshared(struct tree *t, const struct tree_key *key);
/* Counts the objects that match the key, in O(log n). A nest counts as one. */
size_t tree_count(const struct tree *t, const struct tree_key *key);
size_t tree_size(const struct tree *t);

/* Maximum number of levels of a tree and a nested one together. 2^32 objects take 11. */
#define TREE_DEPTH 22
struct tree_walk {
	const struct tree *path[TREE_DEPTH];
	uint8_t next[TREE_DEPTH]; /* for each node of the path, the entry to visit next */
	unsigned depth;
	unsigned nest_depth; /* the depth at which the current nest was entered, or 0 */
	struct tree_key key; /* `match` is NULL to visit every object */
};
/* Starts an in-order iteration over the objects that match `key`, or all if it is NULL. */
void tree_walk_start(struct tree_walk *w, const struct tree *t, const struct tree_key *key);
/* Returns the next object, or NULL at the end. In place of a nest, it visits all its objects. */
const struct object *tree_walk_next(struct tree_walk *w);
/* Like tree_walk_next(), but returns the nests themselves. */
const struct object *tree_walk_next_entry(struct tree_walk *w);

/*
 * Incremental freeing, so that dropping a large tree never blocks the event loop. tree_discard()
 * drops a reference and, if it was the last, adds the tree to the list *garbage. tree_collect()
 * releases about `budget` entries from the list and returns true if any remain.
 */
void tree_discard(struct tree **garbage, struct tree *t);
bool tree_collect(struct tree **garbage, size_t budget);
