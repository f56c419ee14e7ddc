/*
 * The interface between the health monitor and the kinds of probe.
 *
 * The monitor decides when a probe runs, enforces its timeout and interprets its result. A kind
 * only performs one attempt. To add a kind, define its struct probe_ops in a file of its own and
 * select it in monitor_start().
 */
#pragma once

#include "agent/container/state/container_live.h"
#include "model/host/probe_labels.h"

/* A probe and its current attempt. The monitor owns it, and clears the result for each start. */
struct probe {
	struct container_live *live;
	struct probe_target target;
	/* Starts the timeout. A wait for the thread pool before it is not the container's fault. */
	void (*started)(struct probe *p);
	/* Ends the attempt, possibly from inside `start` or `abort`. 0 means that it has passed. */
	void (*done)(struct probe *p, int exit_code);
	struct err failed; /* set by the kind if it could not make the attempt */
	struct buf output;
	bool truncated;
	void *state; /* the kind's own; NULL if it holds nothing */
};

struct probe_ops {
	void (*start)(struct probe *p);
	/* Ends an attempt that has timed out. `done` is still called. */
	void (*abort)(struct probe *p);
	/* Abandons any attempt and frees `state`. `p` is not used again, and `done` is not called.
	 */
	void (*cancel)(struct probe *p);
};

/* Runs a command in the container. */
extern const struct probe_ops probe_exec_ops;
/* Connects to a port of the container, and sends a request if it is an HTTP probe. */
extern const struct probe_ops probe_socket_ops;

/* Appends to the text of the result, as far as it has space. */
static inline void probe_output_add(struct probe *p, const void *data, size_t n)
{
	size_t space = p->output.max - p->output.len;

	p->truncated = p->truncated || n > space;
	(void)buf_add(&p->output, data, MIN_OF(n, space));
}
