/*
 * State shared by the files of agent/image that talk to registries.
 */
#pragma once

#include "agent/image/transfer.h"
#include "runtime/registry/pull/fetch.h"

struct registry_query;

struct pulls {
	struct engine *engine;
	struct registry *registry;
	struct fetcher *fetcher;
	struct transfers works, pushes;
	struct registry_query *queries;
	struct inspection
		*inspections; /* the latest results, for registry_queries.c; may be NULL */
};

/* Cancels all registry queries in progress. */
void registry_queries_cancel(struct pulls *p);
void registry_inspections_free(struct pulls *p);
