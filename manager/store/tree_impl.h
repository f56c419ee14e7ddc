/*
 * The layout of the tree's nodes. It is private to tree.c and its test.
 */
#pragma once

#include "manager/store/tree.h"

#define TREE_WIDTH 32    /* a node is split when it reaches this many entries */
#define TREE_WIDTH_MIN 8 /* every node but the root has at least this many */

/*
 * In a leaf, an entry holds a reference to its object. In a branch, it borrows the first object of
 * the child with the same index.
 */
struct tree_entry {
	uint64_t rank; /* see struct tree_order */
	const struct object *object;
};

struct tree {
	union {
		struct {
			unsigned refs; /* accessed only on the event loop */
			unsigned size; /* objects in this subtree */
		};
		struct tree *next_garbage; /* once the last reference is gone */
	};
	unsigned n;
	uint16_t capacity; /* TREE_WIDTH, except in a small tree that consists of one leaf */
	bool leaf;
	struct tree_entry entries[]; /* in a branch, the pointers to the children follow them */
};

static inline struct tree **tree_children(const struct tree *t)
{
	return (struct tree **)(uintptr_t)(t->entries + TREE_WIDTH);
}
