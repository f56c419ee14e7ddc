/*
 * Operations on a container, one after the other in the order of the requests.
 */
#pragma once

#include "agent/container/container_live.h"

struct op {
	struct container_live *live;
	void (*run)(struct op *op);
	void (*free)(struct op *op); /* its own members; may be NULL */
	engine_done done;            /* may be NULL */
	void *arg;
	struct op *next;
	bool stays; /* engine_close() waits for it, even while it waits for the container's end */
	struct deferred deferred;
};

/* Queues it; `op` comes from malloc. op_end() ends and frees it, and runs the next one. */
void op_queue(struct container_live *l, struct op *op, engine_done done, void *arg);
/* Ends `op` successfully, but without an answer: `next` runs now, and its end is the answer. */
void op_go_on(struct op *op, struct op *next);
/*
 * Ends `op` and answers its caller. If it succeeded and the record of a durable container has
 * changed, that happens after a sync; until then `op` stays first in the queue.
 */
void op_end(struct op *op, int status, const struct err *err);
