/*
 * Stopping the containers that can write to some volumes, for the last copy at a host's shutdown.
 */
#include "agent/container/container_writers.h"
#include "agent/container/state/container_op.h"

/* Lets the container's restart policy apply at the next boot, as after any other shutdown. */
static void writer_on_stopped(void *arg, int status, const struct err *e)
{
	struct container_live *l = arg;

	if (status < 0 || l->c->phase != PHASE_STOPPED)
		return;
	l->c->stopped_by_user = false;
	container_save(l);
}

/* An operation in progress is a stop, or ends soon. */
static void writer_stop(struct container_live *l, void *arg)
{
	enum container_phase phase = l->c->phase;
	bool *active = arg;

	*active |= phase != PHASE_STOPPED && phase != PHASE_REMOVING && phase != PHASE_DEAD &&
		   phase != PHASE_REMOVED;
	if ((phase == PHASE_RUNNING || phase == PHASE_RESTARTING) && !l->ops)
		engine_container_stop(l->engine, l->c, 0, ENGINE_GRACE_OWN, writer_on_stopped, l);
}

bool engine_writers_stop(struct engine *engine, const struct strmap *volumes)
{
	struct volume_gates *gates = volume_gates_of(engine);
	CLEANUP(strs_done) struct strs names = {0};
	bool active = false;

	LIST_EACH (volume, volumes) {
		strs_add(&names, volume->key);
		if (!strs_has(&gates->stopped, volume->key))
			strs_add(&gates->stopped, volume->key);
	}
	writers_each(engine, &names, writer_stop, &active);
	return !active;
}
