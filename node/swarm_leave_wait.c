/*
 * Delays `swarm leave` until the node's demotion has taken effect.
 *
 * `node demote` returns once the new role is committed. The node then still needs a certificate
 * and restarts its components, and a leave would be refused in the meantime.
 */
#include "base/limits/swarm/leave.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define LEAVE_POLL_MS 20

static bool demotion_is_pending(const struct swarm *s, bool force)
{
	const struct store *store = swarm_store(s);
	const struct node *self = store ? store_node(store, s->state.node) : NULL;

	if (s->done || s->joining || s->error.code)
		return false;
	if (s->state.role == ROLE_WORKER)
		return s->phase == SWARM_STARTING || (s->phase == SWARM_ACTIVE && s->manager);
	return s->phase == SWARM_ACTIVE && !force &&
	       (s->role_suspect.code || (self && self->spec.role == ROLE_WORKER));
}

static void leave_poll(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, leave_wait.timer);
	struct leave_wait *w = &s->leave_wait;
	/* The new worker needs a session to tell the swarm that it is leaving. */
	bool connecting = s->phase == SWARM_ACTIVE && s->state.role == ROLE_WORKER && !s->connected;

	if ((demotion_is_pending(s, w->force) || connecting) && world_mono_ms(&s->world) < w->by_ms)
		world_timer_start(&s->world, t, LEAVE_POLL_MS);
	else
		swarm_leave_now(s, w->force, TAKE_PTR(w->done), w->done_arg);
}

void swarm_leave_begin(void *arg, bool force, swarm_done done, void *done_arg)
{
	struct swarm *s = arg;

	if (s->closed || s->leave_wait.done || !demotion_is_pending(s, force)) {
		swarm_leave_now(s, force, done, done_arg);
		return;
	}
	s->leave_wait = (struct leave_wait){
		.timer.fire = leave_poll,
		.by_ms = world_mono_ms(&s->world) + LIMIT_LEAVE_DEMOTION_MS,
		.force = force,
		.done = done,
		.done_arg = done_arg,
	};
	world_timer_start(&s->world, &s->leave_wait.timer, LEAVE_POLL_MS);
}

void swarm_leave_cancel(struct swarm *s, const struct err *e)
{
	swarm_done done = TAKE_PTR(s->leave_wait.done);

	world_timer_stop(&s->world, &s->leave_wait.timer);
	if (done)
		done(s->leave_wait.done_arg, e->code, NULL, e);
}
