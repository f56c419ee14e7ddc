/*
 * One manager's replica of the swarm's state.
 *
 * A replica combines the store, the Raft node that feeds it, the queue of writes and, on the
 * leader, the controllers. Storage, network, time and randomness are injected, so the simulator
 * runs the same code. It knows nothing about streams, agents or HTTP. All functions must be called
 * on the event loop.
 */
#pragma once

#include "manager/control/control.h"
#include "manager/raft/raft_node.h"
#include "manager/replica/proposer.h"
#include "manager/store/store.h"

struct canary_trial;

struct replica;

struct replica_events {
	void *arg;
	/*
	 * This manager has become the leader and applied all earlier entries, or has stepped down.
	 */
	void (*leading)(void *arg, bool leading);
	/* The leader has changed. `node` is NULL if none is known. */
	void (*leader)(void *arg, const char *node);
	/* The committed Raft configuration has changed. */
	void (*members)(void *arg);
	/*
	 * Entries or a snapshot have been applied. Unlike a store watch, it may write. May be NULL.
	 */
	void (*applied)(void *arg);
	/* See controller_step.is_absent. May be NULL. */
	bool (*is_absent)(void *arg, const char *node);
	/* See controller_step.lease_is_unconfirmed. May be NULL. */
	bool (*lease_is_unconfirmed)(void *arg, const char *slot_id);
	/* See controller_step.canary_trial. May be NULL. */
	const struct canary_trial *(*canary_trial)(void *arg, const struct service *s,
						   int64_t *ret_delay);
};

struct replica_config {
	const struct world *world;
	struct raft_io *io;
	uint64_t raft_id;
	const char *node; /* this node's ID */
	struct raft_transport transport;
	struct raft_node_options options;
	struct replica_events events;
};

/* Creates a replica without loading the log. */
int replica_new(struct replica **ret, const struct replica_config *config, struct err *e);
/* Creates a single-member Raft cluster on empty storage. Call replica_start() next. */
int replica_bootstrap(struct replica *r, struct err *e);
/* Loads the log and starts participating in Raft. On failure the caller must close the replica. */
int replica_start(struct replica *r, struct err *e);
/* Fails pending requests (-EINPROGRESS or -EHOSTUNREACH), frees the replica, then calls `done`. */
void replica_close(struct replica *r, void (*done)(void *arg), void *arg);

/* Returns the applied state. The caller may add watches but must not modify it. */
struct store *replica_store(struct replica *r);
struct raft_node *replica_raft(struct replica *r);
const struct histogram *replica_write_latency(const struct replica *r);
/* Returns the cluster time (manager/replica/timekeeper.h). Call only on the leader. */
int64_t replica_now_ns(struct replica *r);
/* Returns the mark of `now_ns`, which is the current time by any clock. Works on followers too. */
struct clock_mark replica_clock_mark(const struct replica *r, int64_t now_ns);
/* Records another manager's wall clock. */
void replica_clock(struct replica *r, uint64_t member, int64_t wall_ns);
/* Returns whether this is the leader, and accepts writes. The controllers may start later. */
bool replica_is_leading(const struct replica *r);

/*
 * A write. The caller must keep it valid until `done` is called. `build` runs on the leader,
 * possibly several times; it reads c->view and appends to c->out, and c->answer is op->answer.
 * `done` receives the results described in manager/replica/proposer.h.
 */
struct replica_op {
	int (*build)(struct replica_op *op, struct control *c, struct err *e);
	void (*done)(struct replica_op *op, int status, uint64_t version, const struct err *e);
	struct control_answer *answer; /* may be NULL */
	bool exclusive;                /* it needs an entry of its own */
	bool client;                   /* see struct proposer_write */
	struct proposer_write write;   /* private */
	struct replica *replica;       /* private */
};
/*
 * Queues a write. Fails without calling `done` if the queue is full (-EAGAIN) or this is not the
 * leader (-EHOSTUNREACH).
 */
int replica_write(struct replica *r, struct replica_op *op, struct err *e);
/* Returns true if the write was still queued and is now cancelled; `done` is then not called. */
bool replica_cancel(struct replica *r, struct replica_op *op);

/* Waits until every previously acknowledged write is applied here; see proposer_read(). */
int replica_barrier(struct replica *r, struct proposer_read *read, struct err *e);

/* Records task loads for the autoscaler. They are kept only while this manager is the leader. */
void replica_measured(struct replica *r, const struct task_load *loads, size_t n);
/* Reports a service's autoscaling status, on the leader only; see controller_autoscale_view(). */
int replica_autoscale(const struct replica *r, const char *service, struct autoscale_view *ret,
		      struct err *e);
