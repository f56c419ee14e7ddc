/*
 * The queue of writes to the replicated state.
 *
 * One Raft entry is in flight at a time. Writes that arrive meanwhile wait, and are then built
 * against the applied state and batched into the next entry. Waiting readers share one barrier. The
 * proposer also polls a step callback, through which the controllers add their changes. It does not
 * interpret the bytes of a batch. All functions must be called on the event loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "manager/raft/raft_node.h"

struct proposer;

/* The entry being built. */
struct proposal {
	struct buf bytes; /* the encoded changes; at most LIMIT_ENTRY bytes */
	unsigned changes; /* their number; at most LIMIT_BATCH */
	void *view;       /* the state that builders read, with these changes applied */
	bool last;        /* no other builder follows, so the view need not be updated */
};

struct proposer_ops {
	void *arg;
	/* Returns a view of the applied state that the proposal's changes overlay. May be NULL. */
	void *(*open)(void *arg, struct proposal *p);
	/*
	 * Undoes the last builder's changes to the view. `bytes` and `changes` are already reset.
	 */
	void (*rewind)(void *arg, struct proposal *p);
	void (*close)(void *arg, struct proposal *p);
	/*
	 * Prepares a new leader after its barrier has been applied. Returns false if there is more
	 * to do; it is then called again in the next event-loop iteration. Writes wait until it
	 * returns true, so the state does not change meanwhile. May be NULL.
	 */
	bool (*prepare)(void *arg);
	/*
	 * Appends the controllers' next changes, if any. Called on a prepared leader after each
	 * applied entry and when a wake-up is due. Returns the milliseconds until it should be
	 * called again even if nothing changes, or 0 for never.
	 */
	uint64_t (*step)(void *arg, struct proposal *p, uint64_t term);
};

/*
 * A write. The caller owns the memory and must keep it valid until `done` is called.
 *
 * `build` reads the view and appends changes. It returns 0, or -errno to reject the write. It may
 * be called again if the entry was full or was rejected because of another write. If it appends
 * nothing, the write succeeds: immediately if the entry is still empty, and otherwise when that
 * entry is applied.
 *
 * `done` receives 0 and the version, the error from `build` or from applying the entry, or:
 * - -EINPROGRESS: leadership was lost and the outcome is unknown.
 * - -EHOSTUNREACH: this is not the leader and nothing was written.
 * - -ENOSPC: the disks are full.
 */
struct proposer_write {
	int (*build)(struct proposer_write *w, struct proposal *p, struct err *e);
	void (*done)(struct proposer_write *w, int status, uint64_t version, const struct err *e);
	bool client;    /* an API client waits for it, and may write again at once */
	bool exclusive; /* it needs an entry of its own */
	struct proposer_write *prev, *next; /* private */
	int place;                          /* private: waiting or in flight */
	bool alone;                         /* private: must be retried in an entry of its own */
	unsigned changes;                   /* private: the number of changes that it added */
	uint64_t queued_ms;                 /* private */
};

/* A reader waiting for a barrier. The caller must keep it valid until `done` is called. */
struct proposer_read {
	/* 0 means that all earlier acknowledged writes are applied here. Errors as for writes. */
	void (*done)(struct proposer_read *r, int status, const struct err *e);
	struct proposer_read *prev, *next; /* private */
	int place;                         /* private */
};

/*
 * Creates a proposer. The Raft node is attached afterwards, because its events call the proposer.
 * To shut down, close the node, attach NULL, then free the proposer.
 */
struct proposer *proposer_new(const struct world *world, const struct proposer_ops *ops);
void proposer_attach(struct proposer *p, struct raft_node *node);
/* Fails waiting requests with -EHOSTUNREACH and in-flight ones with -EINPROGRESS; frees `p`. */
void proposer_free(struct proposer *p);

/* Call from raft_node_events.leadership. */
void proposer_leadership(struct proposer *p, bool leader, uint64_t term);

/*
 * Queues a write. `done` may be called before this returns. Fails without calling `done` if
 * LIMIT_PROPOSALS requests are already waiting (-EAGAIN) or this is not the leader (-EHOSTUNREACH;
 * the message names the leader).
 */
int proposer_write(struct proposer *p, struct proposer_write *w, struct err *e);
/* Cancels a waiting write and returns true. Returns false if it is already in flight. */
bool proposer_cancel(struct proposer *p, struct proposer_write *w);

/* Queues a reader. Fails like proposer_write(). All waiting readers share one barrier. */
int proposer_read(struct proposer *p, struct proposer_read *r, struct err *e);
bool proposer_cancel_read(struct proposer *p, struct proposer_read *r);

/* Runs `prepare` again before the next write or step. */
void proposer_prepare(struct proposer *p);
/* Requests a call to `step`, because something outside the store has changed. */
void proposer_wake(struct proposer *p);

/* Returns whether this is the leader, has applied its barrier and is prepared. */
bool proposer_ready(const struct proposer *p);
/* Returns the number of queued writes and readers. */
size_t proposer_waiting(const struct proposer *p);
/* Returns how long the successful writes took, including their time in the queue. */
const struct histogram *proposer_write_latency(const struct proposer *p);
