/*
 * One member of the managers' Raft cluster.
 *
 * This is the project's only interface to libraft. All dependencies are injected: storage as a
 * `struct raft_io` (manager/raft/raft_disk.h or the simulator's), time and randomness as a `struct
 * world`, the network as a `struct raft_transport`, and the state machine as `struct
 * raft_state_ops`. The node knows nothing about swarm objects, TLS or HTTP. All functions must be
 * called on the event loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/histogram.h"
#include "base/limits/ids.h"
#include "manager/world/world.h"

struct raft_io;
struct raft_node;
struct raft_snapshot_out;

/* Only voters count towards the quorum. A new member is a spare until it is promoted. */
enum raft_node_role { RAFT_NODE_SPARE, RAFT_NODE_VOTER };

struct raft_member {
	uint64_t id;                   /* Raft ID; never reused */
	char node[ID_CLUSTER_LEN + 1]; /* node ID; the network address is in the store */
	enum raft_node_role role;
};

/* The replicated state machine. Callbacks run on the event loop unless stated otherwise. */
struct raft_state_ops {
	void *arg;
	/*
	 * Applies a committed batch. It must be deterministic: no clock, randomness or I/O. `own`
	 * is set if this manager proposed the batch in its current term. The result (0, or -errno
	 * if the batch is rejected) and the version are passed to the proposal's callback.
	 */
	int (*apply)(void *arg, uint64_t index, const void *p, size_t n, bool own,
		     uint64_t *ret_version);
	/* Pins the current state for a snapshot, in O(1). */
	void *(*snapshot_pin)(void *arg);
	/* Encodes the pinned state, on the thread pool. `out` is limited to LIMIT_SNAPSHOT. */
	int (*snapshot_encode)(void *arg, void *pin, struct buf *out);
	void (*snapshot_unpin)(void *arg, void *pin);
	/* Decodes a snapshot on the thread pool, without touching the current state. */
	int (*restore_prepare)(void *arg, const void *p, size_t n, void **ret, struct err *e);
	/* Install or discard the prepared state. Both take ownership of `prepared`. */
	void (*restore_commit)(void *arg, void *prepared, uint64_t index);
	void (*restore_discard)(void *arg, void *prepared);
};

/* Notifications to the manager. Each may be NULL. None is called from inside libraft. */
struct raft_node_events {
	void *arg;
	void (*leadership)(void *arg, bool leader, uint64_t term);
	/* The leader has changed. `node` is its node ID, or NULL if it is unknown. */
	void (*leader)(void *arg, const char *node);
	/* The committed configuration has changed. */
	void (*members)(void *arg, const struct raft_member *m, size_t n);
	/* One or more entries have been applied, up to `index`. */
	void (*applied)(void *arg, uint64_t index);
};

/* The network. It may drop anything, because Raft retransmits. `peer` is a node ID. */
struct raft_transport {
	void *arg;
	/* Sends one frame of at most LIMIT_FRAME bytes, which it must copy. */
	void (*send)(void *arg, const char *peer, const void *p, size_t n);
	/*
	 * Returns whether entries for `peer` have to wait (backpressure): if its send queue is full
	 * or, for a `repeat` of the last entries, not empty. May be NULL.
	 */
	bool (*is_busy)(void *arg, const char *peer, bool repeat);
	/* Returns whether a connection to or from `peer` is open. NULL means that one always is. */
	bool (*is_connected)(void *arg, const char *peer);
	/*
	 * Takes ownership of `out` and sends its frames on a separate connection as that drains.
	 * The connection must stay open until end_snapshot(); if it closes earlier, the snapshot is
	 * sent again.
	 */
	void (*send_snapshot)(void *arg, const char *peer, struct raft_snapshot_out *out);
	/*
	 * Ends a transfer that is complete or cancelled. May be NULL, since
	 * raft_snapshot_out_next() also reports it.
	 */
	void (*end_snapshot)(void *arg, const char *peer);
};

/*
 * Replaces the contents of `frame` with the next frame. Returns 1, or 0 if none is left, -ECANCELED
 * if the transfer has been ended, or -EMSGSIZE if the frame does not fit.
 */
int raft_snapshot_out_next(struct raft_snapshot_out *out, struct buf *frame);
/* The transport calls this when the snapshot's connection has closed. */
void raft_snapshot_out_free(struct raft_snapshot_out *out);

/* A zero field selects the default. */
struct raft_node_options {
	unsigned election_ms;  /* the minimum, see raft_timeout.h; default 300 */
	unsigned heartbeat_ms; /* default 50, and 100 while the leader is idle */
	/*
	 * How long a member may take to install a snapshot, plus an allowance for its size, before
	 * it is resent. The default is 10000.
	 */
	unsigned install_ms;
	size_t snapshot_bytes; /* minimum log growth between snapshots; default 64 MiB */
	size_t trailing_bytes; /* log kept before a snapshot; default 32 MiB */
};

struct raft_node_config {
	const struct world *world;
	struct raft_io *io; /* storage; must outlive the node */
	uint64_t id;        /* Raft ID; non-zero and never reused */
	const char *node;   /* node ID */
	struct raft_state_ops state;
	struct raft_node_events events;
	struct raft_transport transport;
	struct raft_node_options options;
};

/* Creates a node without loading the log. Fails if the storage is unusable. */
int raft_node_new(struct raft_node **ret, const struct raft_node_config *config, struct err *e);

/* Makes this node the only voter of a new cluster. Returns -EEXIST if a log already exists. */
int raft_node_bootstrap(struct raft_node *n, struct err *e);

/*
 * Sets limits in entries, which apply in addition to the byte limits in the options; 0 disables
 * one. A snapshot is taken at most `interval` entries after the previous one, and at most
 * `trailing` entries are kept before it.
 */
void raft_node_set_snapshots(struct raft_node *n, uint64_t interval, uint64_t trailing);
/* Requests a snapshot as soon as an entry has been applied since the last one. */
void raft_node_request_snapshot(struct raft_node *n);

/*
 * Loads the snapshot and the log, and starts participating in Raft. Returns -EBADMSG if the log is
 * damaged or was tampered with. After any failure the log is unchanged, and the caller must close
 * the node.
 */
int raft_node_start(struct raft_node *n, struct err *e);

/* Fails pending requests with -EINPROGRESS, stops and frees the node, then calls `done`. */
void raft_node_close(struct raft_node *n, void (*done)(void *arg), void *arg);

/*
 * Processes a frame from `peer`, the node ID in the connection's certificate. Returns 0, or
 * -EBADMSG, in which case the caller must close the connection.
 */
int raft_node_receive(struct raft_node *n, const char *peer, const void *p, size_t len,
		      struct err *e);

bool raft_node_is_leader(const struct raft_node *n);
uint64_t raft_node_term(const struct raft_node *n);
/* Returns the leader's node ID (possibly our own) or NULL. Valid until the next call. */
const char *raft_node_leader(const struct raft_node *n);
/* Returns whether `node` is the leader, or was the last one if none is known now. */
bool raft_node_followed_last(const struct raft_node *n, const char *node);
/*
 * Returns 0 if this manager is the leader or is in contact with it. Returns -EHOSTUNREACH if it has
 * not heard from a leader for an election timeout, or if it has just started and may be behind the
 * state that it served before. Swarm reads and writes must then be refused.
 */
int raft_node_available(const struct raft_node *n, struct err *e);
/* Returns the milliseconds since this member last had a leader, or since it started. */
uint64_t raft_node_silence_ms(const struct raft_node *n);
/* Returns the election timeout, as adapted to recent stalls. */
unsigned raft_node_election_ms(const struct raft_node *n);

/*
 * Returns whether this manager has applied everything that it knows to be committed. A leader must
 * have applied an entry of its own term. A follower must be in contact with the leader and have
 * reached its commit index.
 */
bool raft_node_is_current(const struct raft_node *n);
/*
 * On the leader, returns whether the member has responded within the last three election timeouts,
 * or leadership began less than that long ago. An open connection is no proof, because it outlives
 * a dead peer by seconds.
 */
bool raft_node_is_responsive(const struct raft_node *n, uint64_t id);
/* On the leader: returns false if a member has reported that its disk is full. */
bool raft_node_can_store(const struct raft_node *n, uint64_t id);

/* `status` is 0, the error from `apply`, or -EINPROGRESS (leadership lost, outcome unknown). */
typedef void (*raft_propose_cb)(void *arg, int status, uint64_t version, const struct err *e);

/*
 * Proposes a copy of a batch, or a barrier if `len` is 0. Calls `cb` once that entry has been
 * applied locally. Fails without calling `cb` if another proposal is in flight (-EBUSY), this is
 * not the leader (-EHOSTUNREACH), no quorum has free disk space (-ENOSPC), or the batch exceeds
 * LIMIT_ENTRY (-EMSGSIZE).
 */
int raft_node_propose(struct raft_node *n, const void *p, size_t len, raft_propose_cb cb, void *arg,
		      struct err *e);
/*
 * Says whether a proposal is about to follow. While one is, the leader sends no message just to
 * announce its commit index, because the entry will carry it.
 */
void raft_node_expect_entry(struct raft_node *n, bool expected);

typedef void (*raft_change_done)(void *arg, int status, const struct err *e);

/*
 * Returns 0 if this manager is the leader and no configuration change is in progress, including one
 * from an earlier leader. Otherwise fails like the functions below.
 */
int raft_node_is_settled(const struct raft_node *n, struct err *e);

/*
 * Configuration changes. Only one can run at a time (-EBUSY), and only on the leader
 * (-EHOSTUNREACH). A new member starts as a spare, and promotion makes it a voter once it has
 * caught up. A leader that is asked to demote or remove itself transfers leadership and completes
 * with -EAGAIN; the new leader must make the change.
 */
int raft_node_add(struct raft_node *n, uint64_t id, const char *node, raft_change_done cb,
		  void *arg, struct err *e);
int raft_node_promote(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		      struct err *e);
int raft_node_demote(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		     struct err *e);
int raft_node_remove(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		     struct err *e);
/* Transfers leadership to the voter `id`, or to the most up-to-date voter if `id` is 0. */
int raft_node_transfer(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		       struct err *e);

/* Returns the match index of another member, or 0 if this node is not the leader. */
uint64_t raft_node_acknowledged(const struct raft_node *n, uint64_t id);

/* Returns the committed configuration and its size. Valid until the next call into the node. */
size_t raft_node_members(const struct raft_node *n, const struct raft_member **ret);

struct raft_node_stats {
	uint64_t term;
	uint64_t voted_for; /* a Raft ID; 0 without a vote in this term */
	uint64_t last_index;
	uint64_t commit_index;
	uint64_t applied_index;
	uint64_t snapshot_index;
	uint64_t log_entries;     /* entries currently in the log */
	uint64_t log_bytes;       /* their approximate size */
	uint64_t snapshot_bytes;  /* size of the last snapshot */
	uint64_t last_contact_ms; /* time since the leader was heard from; 0 on the leader */
	bool heard;               /* a leader has been known since this member started */
	bool led;                 /* this member is or was the leader of the current term */
};

void raft_node_stats(const struct raft_node *n, struct raft_node_stats *ret);

/* All of them start at 0 with the node. Durations have a resolution of a millisecond. */
struct raft_node_counters {
	uint64_t leader_changes;    /* how often a leader became known */
	struct histogram proposals; /* from proposing an entry until it is applied */
	struct histogram snapshots; /* from starting a snapshot until it is on disk */
};
const struct raft_node_counters *raft_node_counters(const struct raft_node *n);
