/*
 * Private definitions shared by the store's source files.
 */
#pragma once

#include "manager/store/store.h"

/* The indexes. All are persistent trees, so copying the roots copies the store. */
struct store_roots {
	struct tree *kinds[KIND_LIMIT]; /* by ID */
	struct tree *names;             /* by (kind, name) */
	struct tree *service_tasks;     /* see store_tasks.c */
	struct tree *node_tasks;        /* see store_tasks.c */
	struct tree *terms;             /* see store_index.h */
	uint64_t version;
	int64_t updated_bound; /* see store_time.h */
};

/* A list of changes that have been made, for undoing them or telling watchers. */
struct store_log {
	struct store_logged {
		const struct object *old, *cur; /* each holds a reference, or is NULL */
	} * v;
	size_t n, cap;
};

/* A fork's changes that its indexes lack; see store_fork.c. */
struct store_deferred {
	struct tree *put, *deleted;        /* tasks, by ID */
	struct tree *services, *templates; /* new ones, by ID */
	struct tree *names;                /* those services by name */
};

struct store {
	struct store_roots now;
	struct store_watch *watches;
	bool freed; /* an origin's struct remains until its last fork is freed */

	/* Only for an origin, which is a store that is not a fork. */
	size_t forks;
	struct tree *garbage;

	/* Only for a fork. */
	struct store *origin;
	struct store_log staged; /* since the last store_mark() */
	struct store_deferred deferred;
};

struct store_pin {
	struct store_roots roots;
};

extern const struct tree_order store_order_id, store_order_name;
/* Looks up an object in a tree that is ordered by ID. */
const struct object *store_find_id(const struct tree *t, const char *id);

/* Returns the roots, after bringing the indexes of that kind up to date with deferred changes. */
const struct store_roots *store_roots_of(const struct store *s, enum object_kind kind);
/* The same for `names` and `terms`, which all kinds but tasks share. */
const struct store_roots *store_roots_shared(const struct store *s);
/* Like store_roots_put() on a fork, but defers the change if it can. */
void store_fork_put(struct store *fork, const struct object *old, const struct object *cur);
/* Drops roots that were taken from `s`, and frees a first piece of the resulting garbage. */
void store_discard(struct store *s, struct store_roots *r);
void store_log_done(struct store_log *log);

/* Returns a copy of the roots, with a new reference to each tree. */
struct store_roots store_roots_ref(const struct store_roots *r);
/* These drop the references. The second leaves the freeing to store_collect(). */
void store_roots_unref(struct store_roots *r);
void store_roots_discard(struct store_roots *r, struct tree **garbage);

/* Replaces `old` with `cur` in every index. One of them may be NULL. */
void store_roots_put(struct store_roots *r, const struct object *old, const struct object *cur);

/* The part of store_roots_put() that maintains the tasks by service and by node. */
void store_tasks_put(struct store_roots *r, const struct task *old, const struct task *cur);

/* Moves the roots out of a finished load, leaving it empty. */
struct store_roots store_load_take(struct store_load *l);
