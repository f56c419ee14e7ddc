/*
 * Private definitions shared by the store's source files.
 */
#pragma once

#include "manager/store/store.h"

/* The indexes. All are persistent trees, so copying the roots copies the store. */
struct store_roots {
	struct tree *kinds[KIND_LIMIT]; /* by ID */
	struct tree *names;             /* by (kind, name) */
	struct tree *service_tasks;     /* by (service, template version, ID) */
	struct tree *node_tasks;        /* by (node, ID) */
	struct tree *terms;             /* see store_index.h */
	uint64_t version;
};

struct store {
	struct store_roots now;
	struct store_roots mark; /* forks only: the state that store_rewind() restores */
	bool fork;
	struct store_watch *watches;
	struct tree *garbage;
};

struct store_pin {
	struct store_roots roots;
};

/* Returns a copy of the roots, with a new reference to each tree. */
struct store_roots store_roots_ref(const struct store_roots *r);
/* These drop the references. The second leaves the freeing to store_collect(). */
void store_roots_unref(struct store_roots *r);
void store_roots_discard(struct store_roots *r, struct tree **garbage);

/* Replaces `old` with `cur` in every index. One of them may be NULL. */
void store_roots_put(struct store_roots *r, const struct object *old, const struct object *cur);

/* Moves the roots out of a finished load, leaving it empty. */
struct store_roots store_load_take(struct store_load *l);
