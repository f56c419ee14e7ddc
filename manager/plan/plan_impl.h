/*
 * Private definitions shared by the plan's source files.
 */
#pragma once

#include <assert.h>

#include "manager/controller/controller.h"
#include "manager/plan/plan.h"
#include "manager/store/idset.h"

#define PLAN_CONTROLLERS 9

struct plan {
	struct store *store;     /* the working copy */
	struct store *before;    /* the initial state */
	struct store *requested; /* after the requests, and before any automatic rollback */
	struct store_watch watch;
	struct controller *controllers[PLAN_CONTROLLERS];
	struct controller_derive derive;
	bool ready; /* the controllers have derived their state */
	int64_t start, now;
	uint64_t ids;
	struct idset agents;  /* tasks whose simulated agent may have a report */
	struct strs services; /* IDs of the planned services */
	struct strs rotated_secrets, rotated_configs; /* names */
	struct caller *caller;                        /* NULL for the swarm itself */
	struct strs warnings;
	struct stack_result *stack;
	const struct stack_content *whole; /* set while the requests are parts of one change */
	size_t rounds;
	bool complete; /* the simulation has converged */
	const struct world *world;
	struct world_timer timer;
	struct manager *manager;   /* may be NULL */
	struct manager_call *call; /* resolves the tags */
	struct strmap checked;     /* the IDs of the services, by the templates that it resolves */
	void (*done)(void *arg);
	void *done_arg;
};

/* Applies the builds that the planned services would get, and then starts the timer. */
void plan_tags_resolve(struct plan *p);

/* Applies the changes to the copy, and frees them. */
void plan_apply(struct plan *p, struct changes *c);
