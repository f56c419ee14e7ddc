/*
 * Errands: the orders (model/wire/volume_order.h) that this node is carrying out.
 *
 * mover.c starts and stops an errand, stores it, and reports its result. An *action* does the work.
 * Use all of this on the event loop.
 */
#pragma once

#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_mover.h"

/* The first frame of a STREAM_VOLUME: the connecting node's order. Actions number theirs from 2. */
#define ERRAND_FRAME_ORDER 1

enum errand_phase {
	ERRAND_WAITING,  /* for a manager, the link, the disk, or a withdrawn errand of its slot */
	ERRAND_ACTIVE,   /* between start() and errand_end() */
	ERRAND_STOPPING, /* likewise, after stop() */
	ERRAND_ENDED,    /* its result is final */
};

/* Whether an ORDER_HOLD_LEASE restricts the node's containers. BINDING waits for the disk. */
enum errand_binding { ERRAND_UNBOUND, ERRAND_BINDING, ERRAND_BOUND };

struct errand {
	struct engine *engine;
	struct volume_order order;   /* constant while it is active or stopping */
	struct volume_result result; /* the action fills it in, and calls errand_report() */
	bool withdrawn;              /* it is no longer ordered, as opposed to interrupted */
	void *state;                 /* the action's own */
	enum errand_binding binding; /* it is stored with the order, and outlasts `state` */

	/* Private to mover.c. */
	enum errand_phase phase;
	bool standing;               /* as in its action */
	bool stored;                 /* its order has been on disk, if that was necessary */
	bool loaded;                 /* an earlier daemon may have carried it out */
	bool superseded;             /* it was withdrawn, and a newer errand has the same order */
	bool confirmed;              /* a manager has sent the order since the daemon started */
	struct volume_order *update; /* replaces `order` once it has stopped */
	struct errand *prev, *next;
};

struct errand_action {
	/* Starts the work. It may call errand_end() itself. */
	void (*start)(struct errand *x);
	/*
	 * Asks an active errand to call errand_end() soon, which it may do itself. Unless
	 * `withdrawn` is set, it will be started again, possibly by the next daemon.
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

/* Returns the directory of the order's copy, which may not exist. The caller frees it. */
char *errand_copy_dir(const struct errand *x);
/* Returns whether the container is a task of the order's slot. */
bool errand_is_for(const struct errand *x, const struct container *c);
/* Returns the latest orders, without their list: the swarm's ID and the repository. */
const struct volume_orders *errand_context(const struct errand *x);
/* Returns the link to the swarm, or NULL. Errands are interrupted when it changes. */
const struct engine_mover_link *errand_link(const struct errand *x);
/* Like stream_connect(), to the errand of `order.peer` that has the same copy or lease. */
int errand_connect(struct errand *x, const struct stream_ops *ops, void *data, struct stream **ret,
		   struct err *e);
