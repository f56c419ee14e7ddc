/*
 * The per-container operation queue.
 *
 * Operations always start from the event loop, so no callback is synchronous. See container_op.h.
 */
#include "agent/container/state/container_op.h"

#include "agent/container/state/container_compact.h"
#include "base/log.h"

static void op_finish(struct op *op, int status, const struct err *err);

bool container_is_held(const struct container_live *l)
{
	return l->engine->containers->holds && l->engine->containers->holds(l);
}

static void op_run_first(struct deferred *d)
{
	struct op *op = container_of(d, struct op, deferred);
	struct container_live *l = op->live;
	struct err err = ERR_INIT;

	op->delayed =
		(l->c->phase == PHASE_RELEASING || container_is_held(l)) && !l->engine->closing;
	if (op->delayed)
		return;
	if (l->c->phase == PHASE_REMOVED)
		(void)err_set(&err, -ENOENT, "No such container: %s", l->c->id);
	else if (l->engine->closing)
		(void)err_set(&err, -ESHUTDOWN, "the daemon is shutting down");
	if (err.code)
		op_end(op, err.code, &err);
	else
		op->run(op);
}

static void op_next(struct container_live *l)
{
	if (!l->ops)
		return;
	l->ops->delayed = false;
	l->ops->deferred.run = op_run_first;
	engine_defer(l->engine, &l->ops->deferred);
}

void ops_resume(struct container_live *l)
{
	if (l->ops && l->ops->delayed)
		op_next(l);
}

void op_queue(struct container_live *l, struct op *op, engine_done done, void *arg)
{
	bool first = !l->ops;

	op->live = l;
	op->done = done;
	op->arg = arg;
	op->next = NULL;
	*l->ops_end = op;
	l->ops_end = &op->next;
	engine_hold(l->engine);
	if (first)
		op_next(l);
}

void op_replace(struct op *op, struct op *next)
{
	struct container_live *l = op->live;

	next->live = l;
	next->done = op->done;
	next->arg = op->arg;
	next->next = op->next;
	if (!op->next)
		l->ops_end = &next->next;
	op->next = next;
	op->done = NULL;
	engine_hold(l->engine);
	op_finish(op, 0, NULL);
}

static void op_finish(struct op *op, int status, const struct err *err)
{
	struct container_live *l = op->live;
	struct engine *engine = l->engine;
	struct err own;

	if (status < 0 && !err) {
		(void)err_code(&own, status, "container %s", l->c->id);
		err = &own;
	}
	l->ops = op->next;
	if (!l->ops)
		l->ops_end = &l->ops;
	if (l->waits && !engine_container_is_starting(l->c))
		waits_wake(l, WAIT_SETTLED);
	op_next(l);
	if (op->done)
		op->done(op->arg, status, status < 0 ? err : NULL);
	if (op->free)
		op->free(op);
	free(op);
	if (l->c->phase == PHASE_REMOVED && !l->ops && !l->view)
		live_free(l);
	else
		container_touch(l);
	engine_release(engine);
}

static void op_synced(void *arg, int status, const struct err *err)
{
	struct op *op = arg;

	if (status < 0 && !op->done)
		log_error("container %s: %s", op->live->c->id, err_text(err));
	op_finish(op, status, err);
}

static void op_unchanged_synced(void *arg, int status, const struct err *err)
{
	op_finish(arg, status < 0 ? status : -EALREADY, err);
}

static void op_failed_synced(void *arg, int status, const struct err *err)
{
	if (status < 0)
		log_error("%s", err_text(err));
}

void op_end(struct op *op, int status, const struct err *err)
{
	struct container_live *l = op->live;
	bool unsynced = l->unsynced && l->c->phase != PHASE_REMOVED;

	/* If nobody awaits this operation, the next one's sync serves both. */
	if (unsynced && status == 0 && (op->done || !op->next)) {
		engine_container_sync(l->engine, l->c, op_synced, op);
		return;
	}
	/* "Already stopped" and "already started" confirm a state, so it must be durable too. */
	if (unsynced && status == -EALREADY && op->done) {
		engine_container_sync(l->engine, l->c, op_unchanged_synced, op);
		return;
	}
	if (unsynced && status < 0)
		containers_sync(l->engine, op_failed_synced, NULL);
	op_finish(op, status, err);
}

static void barrier_run(struct op *op)
{
	op_end(op, 0, NULL);
}

void op_barrier(struct container_live *l, engine_done done, void *arg)
{
	struct op *op = xcalloc(1, sizeof *op);

	op->run = barrier_run;
	op_queue(l, op, done, arg);
}
