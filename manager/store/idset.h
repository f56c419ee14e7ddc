/*
 * An insertion-ordered set of IDs.
 *
 * Controllers use it for their dirty sets. Iteration order depends only on the sequence of
 * operations, which keeps the controllers deterministic.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/hash.h"

#define IDSET_ID_MAX 64 /* bytes including the NUL; template IDs are the longest */

struct idset_entry {
	UT_hash_handle hh;
	char id[];
};

struct idset {
	struct idset_entry *head;
};

/* Adds a copy of `id`. Returns false if it was already present. */
bool idset_add(struct idset *s, const char *id);
/* Removes `id`. Returns false if it was not present. */
bool idset_remove(struct idset *s, const char *id);
bool idset_has(const struct idset *s, const char *id);
size_t idset_count(const struct idset *s);
void idset_done(struct idset *s);

/* Iterates in insertion order. The loop body may remove the current entry. */
#define IDSET_EACH(entry, set)                                                 \
	for (struct idset_entry *entry = (set)->head,                          \
				*entry##_next = entry ? entry->hh.next : NULL; \
	     entry; entry = entry##_next, entry##_next = entry ? entry->hh.next : NULL)
