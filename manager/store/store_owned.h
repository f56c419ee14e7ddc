/*
 * Objects by their owner: those whose IDs have the form "OWNER.KEY", and tasks by service.
 */
#pragma once

#include "manager/store/store.h"

/* Iterates over the owner's objects in ID order, like the iterators of store.h. */
void store_walk_owned(struct store_walk *w, const struct store *s, enum object_kind kind,
		      const char *owner);
/* Counts the owner's objects in O(log n). */
size_t store_owned_count(const struct store *s, enum object_kind kind, const char *owner);

/* Iterates over all tasks, one service after another. */
void store_walk_tasks_by_service(struct store_walk *w, const struct store *s);
