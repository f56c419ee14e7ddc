/*
 * Errands: the orders (model/wire/volume_order.h) that this node is carrying out.
 *
 * mover.c starts and stops an errand, stores it, and reports its result. An *action* does the work.
 * Use all of this on the event loop.
 */
#pragma once

#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_mover.h"
#include "agent/mover/mover_phase.h"

/* The first frame of a STREAM_VOLUME: the connecting node's order. Actions number theirs from 2. */
#define ERRAND_FRAME_ORDER 1

/* Whether an ORDER_HOLD_LEASE restricts the node's containers. BINDING waits for the disk. */
enum errand_binding { ERRAND_UNBOUND, ERRAND_BINDING, ERRAND_BOUND };

struct errand {
	struct engine *engine;
	struct volume_order order;   /* constant while it is active or stopping */
	struct volume_result result; /* the action fills it in, and calls errand_report() */
	void *state;                 /* the action's own */
	enum errand_binding binding; /* it is stored with the order, and outlasts `state` */

	/* Private to mover.c. */
	enum errand_phase phase;
	struct volume_order *update; /* replaces `order` once it has stopped */
	struct errand *prev, *next;
};

struct errand_action {
	/* Starts the work. It may call errand_end() itself. */
	void (*start)(struct errand *x);
	/*
	 * Asks an active errand to call errand_end() soon, which it may do itself. Unless
	 * errand_is_withdrawn(), it will be started again, possibly by the next daemon.
	 */
	void (*stop)(struct errand *x);
	/*
	 * Optional. Takes a stream from `order.peer`, whose own order is `theirs`, by calling
	 * stream_start() or stream_close().
	 */
	void (*accept)(struct errand *x, struct stream *s, const struct volume_order *theirs);
	bool standing; /* see enum volume_action; it ends only after stop() */
	bool resumes;  /* after a restart of the daemon, it does not wait for a manager */
	bool durable;  /* it starts only once the orders are on disk */
	/*
	 * It deals with a lease. It and other kinds of errands never wait for each other, and it is
	 * started even without a link.
	 */
	bool lease;
};

/* ---- For actions ---- */

/* Reports `result`. A change of progress alone is passed on at most once a second. */
void errand_report(struct errand *x);
/* Sets the outcome, and the error to that of `e`, which may be NULL. Then reports the result. */
void errand_set(struct errand *x, enum volume_outcome outcome, const struct err *e);
/*
 * Ends the errand, which the action must not touch any more. After stop(), a failure is not
 * reported. The result is stored first, so that the order is not carried out twice.
 */
void errand_end(struct errand *x, int status, const struct err *e);

/* Returns whether the errand is no longer ordered, as opposed to interrupted. */
bool errand_is_withdrawn(const struct errand *x);
/* Returns whether the errand is still ordered, and has no final result. */
bool errand_is_unfinished(const struct errand *x);

/* Has the file of orders written again, because the errand's `binding` has changed. */
void errand_save(struct errand *x);
/* Returns whether every change so far is on disk. */
bool errand_is_saved(const struct errand *x);
/* Returns why the file of orders could not be written, or NULL. It is NULL during a retry. */
const struct err *errand_save_error(const struct errand *x);

/* Returns the directory of the order's copy, which may not exist. The caller frees it. */
char *errand_copy_dir(const struct errand *x);
/* Returns whether the container is a task of the order's slot. */
bool errand_is_for(const struct errand *x, const struct container *c);
/* Likewise, or a task of another service of the slot's group. */
bool errand_is_for_group(const struct errand *x, const struct container *c);
/* Returns the latest orders, without their list: the swarm's ID and the repository. */
const struct volume_orders *errand_context(const struct errand *x);
/* Returns the link to the swarm, or NULL. Errands are interrupted when it changes. */
const struct engine_mover_link *errand_link(const struct errand *x);
/* Like stream_connect(), to the errand of `order.peer` that has the same copy or lease. */
int errand_connect(struct errand *x, const struct stream_ops *ops, void *data, struct stream **ret,
		   struct err *e);
