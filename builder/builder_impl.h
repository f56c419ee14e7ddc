/*
 * The builder's state, shared by builder.c and build.c.
 */
#pragma once

#include "builder/builder.h"
#include "builder/solve/shared.h"

struct builder {
	const struct build_host *host;
	struct build_cache *cache;
	struct solve_shared *shared;
	struct cancel stopping;
	struct build_counters counters;

	pthread_mutex_t lock;
	pthread_cond_t idle; /* signaled when a thread ends */
	unsigned threads;
	bool stopped;
};
