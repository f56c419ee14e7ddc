/*
 * An insertion-ordered set of IDs.
 *
 * Controllers use it for their dirty sets. Iteration order depends only on the sequence of
 * operations, which keeps the controllers deterministic. A set may hold an entry for every task, so
 * its hash table grows by one bucket at a time (linear hashing) and is never rehashed as a whole.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"

#define IDSET_ID_MAX 64 /* bytes including the NUL; template IDs are the longest */

struct idset_entry {
	struct idset_entry *next;         /* in insertion order; NULL for the last */
	struct idset_entry *prev, *chain; /* private */
	union {                           /* the caller's value for this ID; initially zero */
		size_t number;
		void *pointer;
	};
	uint32_t hash; /* private */
	char id[];
};

/* A zeroed set is empty, and an empty set holds no memory. */
struct idset {
	struct idset_entry *head;
	struct idset_entry **buckets;
	uint32_t count, n_buckets;
};

/* Adds a copy of `id`. Returns false if it was already present. */
bool idset_add(struct idset *s, const char *id);
/* Returns the entry for `id`, which is added if necessary. It is valid until it is removed. */
struct idset_entry *idset_put(struct idset *s, const char *id);
/* Returns the entry for `id`, or NULL. */
struct idset_entry *idset_find(const struct idset *s, const char *id);
/* Removes `id`. Returns false if it was not present. */
bool idset_remove(struct idset *s, const char *id);
/* Removes and frees an entry. */
void idset_drop(struct idset *s, struct idset_entry *e);
/* Makes an entry the last in the order. */
void idset_move_last(struct idset *s, struct idset_entry *e);
void idset_done(struct idset *s);

static inline bool idset_has(const struct idset *s, const char *id)
{
	return idset_find(s, id) != NULL;
}

static inline size_t idset_count(const struct idset *s)
{
	return s->count;
}

/* Iterates in insertion order. The loop body may remove the current entry. */
#define IDSET_EACH(entry, set)                                                                    \
	for (struct idset_entry *entry = (set)->head, *entry##_next = entry ? entry->next : NULL; \
	     entry; entry = entry##_next, entry##_next = entry ? entry->next : NULL)
