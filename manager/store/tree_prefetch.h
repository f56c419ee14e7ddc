/*
 * Loading the paths of many searches into the CPU's cache at once.
 *
 * A search in a large tree waits for memory at each of its lower levels, one after the other.
 * Independent searches can wait together. These functions are only hints, and change nothing.
 */
#pragma once

#include "manager/store/tree.h"

/* A search that uses only ranks. If it finds a nest, it continues there with `nested_rank`. */
struct tree_prefetch {
	const struct tree *tree;
	uint64_t rank, nested_rank;
	bool nested;                /* the tree's entries are nests */
	const struct object *found; /* initially NULL; private */
};

/* Advances all searches by one level at a time, until they have ended. Overwrites `v`. */
void tree_prefetch(struct tree_prefetch *v, size_t n);
/* Starts loading an object, with what follows it in the allocation of a packed task. */
void tree_prefetch_object(const struct object *o);
