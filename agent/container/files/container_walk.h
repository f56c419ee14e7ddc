/*
 * Walks through containers' files take as long as there are files. One runs at a time, so that the
 * pool has room for others.
 */
#pragma once

#include "agent/engine/engine_impl.h"

struct walk {
	struct job job;
	struct deferred deferred;
	struct engine *engine;
	struct walk *next;
	void (*turn)(struct walk *w);
	void (*refused)(struct walk *w); /* instead of its turn, with job.err: too many wait */
};

/* What the runtime makes in a container's files to mount something on it; NULL-ended. */
extern const char *const container_made[];

/* Holds the engine. turn() or refused() comes later; both end in walk_end(). */
void walk_queue(struct engine *e, struct walk *w);
/* Begins the next one. The memory is the caller's again. */
void walk_end(struct walk *w);
