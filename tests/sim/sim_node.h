/*
 * A simulated manager.
 *
 * It has a disk and, in each life, a Raft node, a proposer and a pluggable program on top of them.
 * This module checks the invariants that hold for every program: there is at most one leader per
 * term, and all nodes apply the same entries.
 */
#pragma once

#include "base/limits/ids.h"
#include "manager/raft/raft_node.h"
#include "manager/replica/proposer.h"
#include "sim/sim.h"
#include "sim/sim_io.h"
#include "sim/sim_net.h"

struct sim_node;

/* The program that runs on a manager. `self` is its state, created anew for each life. */
struct sim_program {
	/* Fills in the callbacks and returns `self`. The Raft node does not exist yet. */
	void *(*start)(struct sim_node *n, struct raft_state_ops *state, struct proposer_ops *ops);
	/* Called once the Raft node and the proposer are running. May be NULL. */
	void (*started)(void *self);
	void (*leadership)(void *self, bool leader, uint64_t term); /* may be NULL */
	void (*applied)(void *self, uint64_t index);                /* may be NULL */
	/* Called when the life ends, after all requests to the proposer have completed. */
	void (*stop)(void *self);
	/*
	 * These replace all of the above for a program that creates its own Raft node. `open` sets
	 * n->self and n->raft. `close` must have finished when it returns, except for thread pool
	 * jobs.
	 */
	void (*open)(struct sim_node *n, bool bootstrap);
	void (*close)(struct sim_node *n);
};

struct sim_node {
	struct sim *sim;
	const struct sim_program *program;
	unsigned place;
	char name[ID_CLUSTER_LEN + 1];
	uint64_t raft_id;
	bool retired;       /* currently not a manager, so it does not start */
	bool past;          /* its Raft group was superseded by a recovery */
	uint64_t committed; /* the commit index recorded so far in this life */
	struct sim_disk *disk;
	struct raft_node_options options;
	unsigned life; /* incremented at each crash */
	int64_t wall_offset_ns;
	uint64_t stalled_until; /* its events are deferred until then, in order */
	struct sim_world world;
	struct raft_state_ops state; /* the program's callbacks */
	struct raft_node *raft;      /* NULL while it is down */
	struct proposer *proposer;
	void *self;
};

struct sim_node *sim_node_new(struct sim *s, unsigned place, const struct sim_program *program,
			      const struct raft_node_options *options);
void sim_node_free(struct sim_node *n);
/* Starts a new life from the disk. With `bootstrap`, creates a new Raft group. */
void sim_node_start(struct sim_node *n, bool bootstrap);
/* Crashes the node, losing all that is not on disk. Do not call it from the node's own code. */
void sim_node_crash(struct sim_node *n);
struct sim_node *sim_node_named(struct sim *s, const char *name);
/* Returns the leader with the highest term, or NULL. */
struct sim_node *sim_leader(struct sim *s);
/* Start and free the global record of leaders and of committed and applied entries. */
void sim_record_start(struct sim *s);
void sim_record_free(struct sim *s);
/* Clears the record after `n` has founded a new Raft group, and marks all other nodes `past`. */
void sim_record_anew(struct sim_node *n);
