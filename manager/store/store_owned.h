/*
 * Objects whose IDs have the form "OWNER.KEY", selected by their owner.
 */
#pragma once

#include "manager/store/store.h"

/* Iterates over the owner's objects in ID order, like the iterators of store.h. */
void store_walk_owned(struct store_walk *w, const struct store *s, enum object_kind kind,
		      const char *owner);
/* Counts the owner's objects in O(log n). */
size_t store_owned_count(const struct store *s, enum object_kind kind, const char *owner);
