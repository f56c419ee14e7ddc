/*
 * Waiting for a node to become ready after a join or an init.
 *
 * A join returns only once the node is usable: a worker has a session, or a manager has the swarm's
 * state. The membership has already been saved by then and remains even if the wait times out.
 */
#include <errno.h>

#include "node/swarm_impl.h"

#define READY_POLL_MS 20
#define SETTLE_WAIT_MS 1000 /* after this, init succeeds anyway */
#define READY_WAIT_MS 20000 /* the same as Docker's timeout */

static bool is_ready(const struct swarm *s)
{
	const struct node *self = swarm_store(s) ? store_node(swarm_store(s), s->state.node) : NULL;

	/* The first session changes the node, which would fail a client's read-modify-write. */
	if (s->ready_settles)
		return self && self->status.state == NODE_READY && self->status.addr;
	if (s->state.role == ROLE_MANAGER)
		return s->manager && manager_readable(s->manager, NULL) == 0;
	return s->connected;
}

static void ready_end(struct swarm *s, int status, const struct err *e)
{
	s->ready_by_ms = 0;
	world_timer_stop(&s->world, &s->ready);
	swarm_complete(s, status, e);
}

static void ready_poll(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, ready);
	struct err e = ERR_INIT;
	int rc = 0;

	if (!is_ready(s) && world_mono_ms(&s->world) < s->ready_by_ms) {
		world_timer_start(&s->world, &s->ready, s->ready_settles ? 1 : READY_POLL_MS);
		return;
	}
	if (!is_ready(s) && !s->ready_settles)
		rc = err_set(&e, -EAGAIN,
			     "this node has joined the swarm, but its managers have not responded "
			     "for %d s; it keeps trying. See `info` and the daemon's log",
			     READY_WAIT_MS / 1000);
	ready_end(s, rc, &e);
}

void swarm_ready_await(struct swarm *s, bool settles)
{
	s->ready.fire = ready_poll;
	s->ready_settles = settles;
	s->ready_by_ms = world_mono_ms(&s->world) + (settles ? SETTLE_WAIT_MS : READY_WAIT_MS);
	ready_poll(&s->ready);
}

void swarm_ready_cancel(struct swarm *s)
{
	struct err e = ERR_INIT;

	if (!s->ready_by_ms)
		return;
	if (s->ready_settles) {
		ready_end(s, 0, NULL);
		return;
	}
	(void)err_set(
		&e, -ECANCELED,
		"this node joined the swarm, but another operation started before it was ready");
	ready_end(s, e.code, &e);
}
