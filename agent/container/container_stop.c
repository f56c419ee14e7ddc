/*
 * The operations that stop and restart a container at a client's request.
 */
#include <errno.h>

#include "agent/container/container_run.h"
#include "runtime/container/shim/shim_config.h"

struct stop {
	struct op op;
	int signal;
	int64_t grace_ms;
	bool was_releasing; /* it was requested while the container still counted as running */
};

static struct stop *stop_of(struct op *op)
{
	return container_of(op, struct stop, op);
}

static void stop_over(struct op *op)
{
	container_event(op->live, "stop", NULL, NULL);
	if (op->starts)
		op_replace(op, container_start_again());
	else
		op_end(op, 0, NULL);
}

static void stop_run(struct op *op)
{
	const struct stop *s = stop_of(op);
	struct container *c = op->live->c;

	if (!op->done && !c->starts_again) /* a kill has cancelled the restart that was resumed */
		op->starts = false;
	if (!container_is_running(c)) {
		if (op->starts)
			op_replace(op, container_start_again());
		else
			op_end(op, s->was_releasing ? 0 : -EALREADY, NULL);
		return;
	}
	/* Store the request, so that the next daemon can repeat it. The worker repeats its own. */
	if (c->status == CONTAINER_RUNNING && !c->task) {
		c->stop_signal = s->signal;
		c->stop_grace_s = s->grace_ms < 0 ? -1 : s->grace_ms / 1000;
	}
	c->starts_again = op->starts;
	c->stopped_by_user = !op->starts;
	container_save(op->live);
	/* Cancelling a restart makes the last exit final, and no further exit applies --rm. */
	if (c->phase == PHASE_RESTARTING && c->host.auto_remove && !op->starts)
		container_queue_remove(op->live, true);
	container_terminate(op, s->signal, s->grace_ms, stop_over);
}

static void stop_queue(struct container *c, int signal, int64_t grace_s, bool again,
		       engine_done done, void *arg)
{
	struct stop *s = xcalloc(1, sizeof *s);

	if (grace_s == ENGINE_GRACE_OWN)
		grace_s = container_grace_s(c);
	s->op.run = stop_run;
	s->signal = signal ? signal : container_stop_signal(c);
	s->grace_ms = grace_s < 0 ? -1 : MIN_OF(grace_s, (int64_t)SHIM_GRACE_MAX_S) * 1000;
	s->op.starts = again;
	s->was_releasing = c->phase == PHASE_RELEASING;
	container_shorten_grace(c->live, s->signal, s->grace_ms);
	op_queue(c->live, &s->op, done, arg);
}

void engine_container_stop(struct engine *engine, struct container *c, int signal, int64_t grace_s,
			   engine_done done, void *arg)
{
	stop_queue(c, signal, grace_s, false, done, arg);
}

void engine_container_restart(struct engine *engine, struct container *c, int signal,
			      int64_t grace_s, engine_done done, void *arg)
{
	stop_queue(c, signal, grace_s, true, done, arg);
}
