/*
 * The terms under which the store indexes an object (store_index.h).
 *
 * This header is private to manager/store.
 */
#pragma once

#include "manager/store/store_index.h"

/* Terms, each in the form of the range that selects exactly it. The caller frees `v`. */
struct store_terms {
	struct store_range *v;
	size_t n, cap;
};

/* Appends the object's terms, in no particular order and possibly repeated. `o` may be NULL. */
void store_terms_of(const struct object *o, struct store_terms *ret);
/* Updates the tree of terms for a change from `old` to `cur`. One of them may be NULL. */
void store_terms_put(struct tree **tree, const struct object *old, const struct object *cur);
