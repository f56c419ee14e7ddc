/*
 * The per-container operation queue. Operations run one at a time, in request order.
 */
#pragma once

#include "agent/container/state/container_live.h"

struct op {
	struct container_live *live;
	void (*run)(struct op *op);
	void (*free)(struct op *op); /* frees its members; may be NULL */
	engine_done done;            /* may be NULL */
	void *arg;
	struct op *next;
	bool starts;  /* it is a start, restart or restore; see engine_container_is_starting() */
	bool delayed; /* it is due, and waits for ops_resume() */
	struct deferred deferred;
};

/* Queues the heap-allocated `op`. Its run() must lead to op_end(), which frees it. */
void op_queue(struct container_live *l, struct op *op, engine_done done, void *arg);
/*
 * Calls `done` once the operations queued so far, such as a restore, have finished, never
 * synchronously. Fails if the container was removed or the daemon is shutting down.
 */
void op_barrier(struct container_live *l, engine_done done, void *arg);
/* Returns whether a snapshot (engine_writers_freeze()) delays its operations, execs and probes. */
bool container_is_held(const struct container_live *l);
/* Lets the queue go on after PHASE_RELEASING or a hold, during which no operation begins. */
void ops_resume(struct container_live *l);
/* Ends `op` without calling back. `next` runs ahead of the queue and inherits the callback. */
void op_replace(struct op *op, struct op *next);
/*
 * Ends `op`, calls back and starts the next operation. If it succeeded and the record of a durable
 * container has changed, that happens after a sync; until then `op` stays first in the queue. The
 * same holds for -EALREADY. An operation without a callback leaves its sync to the next in the
 * queue.
 */
void op_end(struct op *op, int status, const struct err *err);
