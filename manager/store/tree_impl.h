/*
 * The layout of the tree's nodes. It is private to tree*.c and their test.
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

#define TREE_LEAF_BYTES (sizeof(struct tree) + TREE_WIDTH * sizeof(struct tree_entry))
#define CACHE_LINE 64

/* Starts loading `n` bytes into the cache. They need not be valid memory. */
static inline void bytes_prefetch(const void *p, size_t n)
{
#pragma GCC unroll 16
	for (size_t at = 0; at < n; at += CACHE_LINE)
		__builtin_prefetch((const void *)((uintptr_t)p + at));
}

/* Counts the entries with a lower rank. No jump depends on the ranks, as none could be predicted.
 */
static inline unsigned tree_ranks_below(const struct tree *t, uint64_t rank)
{
	unsigned at = 0, n = t->n;

	for (unsigned half; (half = n / 2) > 0; n -= half)
		at = t->entries[at + half].rank < rank ? at + half : at;
	return at + (n && t->entries[at].rank < rank);
}
