/*
 * The queue of filesystem walks.
 *
 * A walk takes time in proportion to the number of files. Only one runs at a time, to leave pool
 * threads for other work.
 */
#pragma once

#include "agent/engine/engine_impl.h"

struct walk {
	struct job job;
	struct deferred deferred;
	struct engine *engine;
	struct walk *next;
	void (*turn)(struct walk *w);
	/* called instead of turn() if the queue is full; see job.err */
	void (*refused)(struct walk *w);
};

/* The mount points that the runtime creates in a container's files. NULL-terminated. */
extern const char *const container_mount_points[];

/*
 * Queues `w` and holds the engine. turn() or refused() is called later, and must call walk_end().
 */
void walk_queue(struct engine *engine, struct walk *w);
/* Starts the next walk. The caller may then free `w`. */
void walk_end(struct walk *w);
