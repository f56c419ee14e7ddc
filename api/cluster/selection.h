/*
 * Choosing which objects a list has to visit.
 *
 * An object must pass every filter, so the candidates for any one filter are enough. A selection
 * takes the filter with the fewest candidates in the store's indexes. It may yield objects that do
 * not match, so the caller still applies all filters. Objects always come in ID order.
 */
#pragma once

#include "api/query.h"
#include "base/strset.h"
#include "manager/manager.h"

struct selection_ranges {
	struct store_range *v;
	size_t n;
};

/* A binary min-heap by ID. Unlike qsort(), it sorts in steps that do not block the event loop. */
struct selection_heap {
	const struct object **v;
	size_t n, cap;
};

/* The store must not change while a selection exists. The selection must not be moved. */
struct selection {
	const struct store *store;
	enum object_kind kind;
	/* For tasks, a range of services or nodes stands for the tasks of these owners. */
	struct selection_ranges ranges;
	size_t cost;        /* the estimated number of objects to visit */
	bool narrowed;      /* the ranges are not simply all objects, and may overlap */
	struct strset seen; /* if so, the objects that they have yielded */
	size_t at;          /* the next range to search */
	bool searching;
	struct store_search search;
	bool in_tasks;
	struct store_walk tasks;
	struct selection_heap found; /* if narrowed, all candidates, before any is yielded */
};

/* Selects all objects of a kind. */
void selection_init(struct selection *x, const struct store *s, enum object_kind kind);
void selection_done(struct selection *x);

/*
 * These narrow a selection before it is read. The values of the filters "service" and "node" must
 * be full IDs. `token` may be NULL.
 */
void selection_by_filters(struct selection *x, const struct filters *f);
void selection_by_token(struct selection *x, const struct access_token *token);
/* Narrows it to the objects with this name or ID prefix. */
void selection_by_reference(struct selection *x, const char *ref);

/*
 * Takes one step, in O(log n), and returns false at the end. Sets `*ret` to the next object, or to
 * NULL if the step found none. No object comes twice.
 */
bool selection_step(struct selection *x, const struct object **ret);
