/*
 * The core of the deterministic simulation.
 *
 * Managers run on a simulated disk, network and clock, and one seed determines everything that
 * happens. This file provides events in virtual time, randomness, each node's environment (struct
 * world) and failure reporting. It knows nothing about Raft; sim_io.h, sim_net.h and sim_node.h
 * build on it.
 *
 * A node's "life" is one incarnation, from a start to the next crash.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "manager/world/world.h"

#define SIM_NODES 8
#define SIM_MS 1000ull /* virtual time is in microseconds */

struct sim;
struct sim_node;
struct sim_event;
struct sim_work;
struct sim_workload;

/* Bugs that can be injected, to prove that the simulation's checks detect them. */
enum sim_fault {
	SIM_FAULT_NONE,
	SIM_FAULT_ACK_BEFORE_DURABLE,
	SIM_FAULT_OLD_TERM_COMMIT,
	SIM_FAULT_ALLOCATOR_FORGETS,
	SIM_FAULT_UPDATE_TOO_MANY,    /* exceeds the update parallelism by one */
	SIM_FAULT_UPDATE_ORDER,       /* always uses start-first */
	SIM_FAULT_ROLLBACK_ELSEWHERE, /* rolls back to the wrong spec */
	SIM_FAULT_JOB_TOO_OFTEN,      /* runs one completion too many */
	SIM_FAULT_SECRET_TO_ALL,      /* sends secrets to nodes that no longer need them */
	SIM_FAULT_SECRET_STAYS,       /* removing a secret does not delete it */
	SIM_FAULT_SECRET_MISSING,     /* services may refer to missing secrets */
	SIM_FAULT_SLOT_NOT_IDLE,      /* a task starts before its predecessor has exited */
	SIM_FAULT_JOB_FORGETS,     /* a job's replacement starts although its slot has completed */
	SIM_FAULT_UPDATE_ABANDONS, /* an update that gave up on a slot is completed */
	SIM_FAULT_ROLLBACK_RELEASES, /* a rollback restores the sticky labels as they were */
	SIM_FAULT_EARLY_SUCCESS,     /* the verdict overlooks tasks that have become unready */
	SIM_FAULT_NO_DEADLINE,       /* the progress deadline never expires */
	SIM_FAULT_CANARY_SPREADS,    /* an old task restarts with the template of the canaries */
	SIM_FAULT_SILENT_WAIT,       /* an update in progress has no problems */
	SIM_FAULT_CRON_TWICE,        /* a scheduled time fires more than once */
	SIM_FAULT_CRON_OVERLAP,      /* ignores the overlap policy */
};

struct sim_options {
	uint64_t seed;
	unsigned nodes;
	const struct sim_workload *workload;
	enum sim_fault fault;
	bool trace;
};

struct sim {
	struct sim_options options;
	uint64_t random;   /* PRNG state */
	uint64_t now;      /* microseconds since the start */
	uint64_t sequence; /* orders events that have the same time */
	struct sim_event **heap;
	size_t events, heap_cap;
	struct sim_node *nodes[SIM_NODES];
	struct sim_net *net;
	struct sim_node *running;     /* the node that owns the current event, or NULL */
	void (*after)(struct sim *s); /* checks invariants after each event */
	uint64_t digest;              /* hash of the trace; identical runs have the same digest */
	char failure[512];            /* the first failure, or empty */
	bool over;                    /* set during sim_done() */
};

void sim_init(struct sim *s, const struct sim_options *options);
/* Drops all pending events and frees the event queue. */
void sim_done(struct sim *s);

/* Return a number below `n`, true with probability 1/n, and true with probability n%. */
uint64_t sim_random(struct sim *s, uint64_t n);
bool sim_once_in(struct sim *s, unsigned n);
bool sim_percent(struct sim *s, unsigned n);

/*
 * Schedules `fire` to run after `delay` microseconds. If `node` is set and crashes first, `drop` is
 * called instead, to free `arg`. `drop` may be NULL.
 */
struct sim_event *sim_after(struct sim *s, uint64_t delay, struct sim_node *node,
			    void (*fire)(void *arg), void (*drop)(void *arg), void *arg);
/* Cancels an event without calling `drop`. */
void sim_cancel(struct sim *s, struct sim_event *e);

/* Runs events until the time `until` (microseconds) or the first failure. */
void sim_run(struct sim *s, uint64_t until);

/* Records a failure. Only the first one is kept. */
void sim_fail(struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Adds a line to the trace, which is hashed into the digest and printed with --trace. */
void sim_trace(struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* The environment of one life of a node. sim_world_end() runs its queued thread pool jobs. */
struct sim_world {
	struct sim *sim;
	struct sim_node *node;
	struct world world;
	struct sim_work *works;
};

void sim_world_init(struct sim_world *w, struct sim *s, struct sim_node *node);
void sim_world_end(struct sim_world *w);
