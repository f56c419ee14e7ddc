/*
 * The interface of a workload: the managers' program, its users and the checks of its history.
 *
 * sim_run.c drives it. The implementations are in sim_lists_impl.h and sim_services_impl.h.
 */
#pragma once

#include "sim/sim_node.h"

struct sim_workload {
	const char *name;
	const struct sim_program *program;
	struct raft_node_options options;
	uint64_t wall_spread_ns; /* maximum offset of a manager's clock */
	unsigned chaos_ms;       /* duration of the faults */
	unsigned calm_ms;        /* how long users keep running after the faults are repaired */
	unsigned heal_ms;        /* timeout for convergence, from the repair */
	/* Creates the workload's state, `self`, before any manager exists. */
	void *(*prepare)(struct sim *s);
	/* Starts the users and other actors, once the group has formed. */
	void (*start)(void *self);
	void (*trouble)(void *self); /* injects a fault of its own; may be NULL */
	void (*heal)(void *self);    /* repairs its own faults; may be NULL */
	/* Takes one step towards restoring all voters. If NULL, sim_run.c does so through Raft. */
	void (*form_step)(void *self);
	/* Stops sending new requests. */
	void (*stop)(void *self);
	/* Returns true once the state has converged and all managers agree. */
	bool (*at_rest)(void *self);
	const char *(*why)(void *self); /* says why it has not converged */
	/* Checks the history against the final state. */
	void (*judge)(void *self);
	unsigned (*acknowledged)(const void *self);
	void (*free)(void *self);
};

extern const struct sim_workload lists_workload, services_workload, schedules_workload,
	deployments_workload;
