/*
 * Waiting for a container's start, exit or removal. See engine_wait() in agent/engine/engine.h.
 */
#include <utlist.h>

#include "agent/container/state/container_op.h"

struct engine_wait {
	struct deferred deferred;
	struct engine *engine;
	struct container_live *live; /* NULL once the callback is scheduled */
	enum engine_wait_for what;
	engine_waited done; /* NULL if cancelled */
	void *arg;
	int exit_code;
	char *error;
	struct engine_wait *prev, *next;
};

static void wait_complete(struct deferred *d)
{
	struct engine_wait *w = container_of(d, struct engine_wait, deferred);
	struct engine *engine = w->engine;

	if (w->done)
		w->done(w->arg, w->exit_code, w->error);
	free(w->error);
	free(w);
	engine_release(engine);
}

/* Schedules the callback, which is never synchronous, even if there was nothing to wait for. */
static void wait_complete_later(struct engine_wait *w, const struct container *c)
{
	w->exit_code = c->exit_code;
	/* A wait for removal gets no error, because the start request already reports a failure. */
	w->error = w->what == WAIT_REMOVED ? NULL : xstrdup(c->error);
	w->live = NULL;
	w->deferred.run = wait_complete;
	engine_hold(w->engine);
	engine_defer(w->engine, &w->deferred);
}

bool engine_container_is_starting(const struct container *c)
{
	if (!c->live || c->phase == PHASE_RUNNING || c->phase == PHASE_KILLING)
		return false;
	for (const struct op *op = c->live->ops; op; op = op->next)
		if (op->starts)
			return true;
	return false;
}

struct engine_wait *engine_wait(struct engine *engine, struct container *c,
				enum engine_wait_for what, engine_waited done, void *arg)
{
	struct engine_wait *w = xcalloc(1, sizeof *w);

	w->engine = engine;
	w->what = what;
	w->done = done;
	w->arg = arg;
	if (what == WAIT_NOT_RUNNING && !container_is_running(c) &&
	    !engine_container_is_starting(c)) {
		wait_complete_later(w, c);
		return w;
	}
	w->live = c->live;
	DL_PREPEND(c->live->waits, w);
	return w;
}

void engine_wait_cancel(struct engine_wait *w)
{
	if (w->live) {
		DL_DELETE(w->live->waits, w);
		free(w);
		return;
	}
	w->done = NULL;
}

static bool wait_ends(const struct engine_wait *w, enum engine_wait_for what)
{
	if (what == WAIT_NOT_RUNNING)
		return w->what == WAIT_NOT_RUNNING || w->what == WAIT_NEXT_EXIT;
	if (what == WAIT_SETTLED && w->what == WAIT_NOT_RUNNING) /* a start may have failed */
		return !container_is_running(w->live->c);
	return what == WAIT_REMOVED || what == w->what;
}

void waits_wake(struct container_live *l, enum engine_wait_for what)
{
	for (struct engine_wait *next, *w = l->waits; w; w = next) {
		next = w->next;
		if (wait_ends(w, what)) {
			DL_DELETE(w->live->waits, w);
			wait_complete_later(w, l->c);
		}
	}
}

/* Frees the remaining waiters without calling them. */
void waits_drop(struct container_live *l)
{
	for (struct engine_wait *next, *w = l->waits; w; w = next) {
		next = w->next;
		free(w->error);
		free(w);
	}
	l->waits = NULL;
}
