/*
 * The queue of filesystem walks. See container_walk.h.
 */
#include "agent/container/files/container_walk.h"

#include "agent/container/state/container_live.h"
#include "base/limits/engine.h"

static void walk_turn(struct deferred *d)
{
	struct walk *w = container_of(d, struct walk, deferred);

	w->turn(w);
}

static void walk_refused(struct deferred *d)
{
	struct walk *w = container_of(d, struct walk, deferred);

	w->refused(w);
}

static void turn_later(struct walk *w)
{
	w->deferred.run = walk_turn;
	engine_defer(w->engine, &w->deferred);
}

void walk_queue(struct engine *engine, struct walk *w)
{
	struct walk **at = &engine->containers->walks;
	size_t n = 0;

	w->engine = engine;
	engine_hold(engine);
	for (; *at; at = &(*at)->next)
		n++;
	if (n == LIMIT_WALKS) {
		w->job.status = err_set(
			&w->job.err, -EAGAIN,
			"too many size and diff requests are queued (limit %d): try again later",
			LIMIT_WALKS);
		w->deferred.run = walk_refused;
		engine_defer(engine, &w->deferred);
		return;
	}
	*at = w;
	if (n == 0)
		turn_later(w);
}

void walk_end(struct walk *w)
{
	struct engine *engine = w->engine;

	if (engine->containers->walks == w) {
		engine->containers->walks = w->next;
		if (engine->containers->walks)
			turn_later(engine->containers->walks);
	}
	engine_release(engine);
}
