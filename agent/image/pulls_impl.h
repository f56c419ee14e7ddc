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
};

/* Cancels all registry queries in progress. */
void registry_queries_cancel(struct pulls *p);
