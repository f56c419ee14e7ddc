/*
 * `swarm leave`.
 *
 * Leave stops the node's tasks, gives up its vote and deletes its swarm state.
 *
 * It first waits for a pending demotion. `node demote` returns once the new role is committed. The
 * node then still needs a certificate and restarts its components, and a leave would be refused in
 * the meantime.
 */
#include "base/limits/swarm/leave.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define LEAVE_POLL_MS 20

static void leave_stopped(struct swarm *s)
{
	struct err e = ERR_INIT;
	int rc;

	/* The worker has no tasks left, so its runner can be freed safely. */
	if (s->runner)
		runner_engine_free(TAKE_PTR(s->runner));
	rc = swarm_state_remove(s->dir, &e);
	swarm_networks_forget(s);
	swarm_state_done(&s->state);
	s->phase = SWARM_INACTIVE;
	s->error = s->damage = ERR_INIT;
	s->rival = (struct swarm_rival){0};
	log_info("this node has left its swarm");
	swarm_complete(s, rc, &e);
}

static void leave_vote_removed(void *arg, int status, const struct control_answer *answer,
			       const struct err *e)
{
	struct swarm *s = arg;

	(void)answer;
	if (s->closed)
		return;
	if (status == -EBUSY) { /* it stays in the swarm and is assigned tasks again */
		s->phase = SWARM_ACTIVE;
		swarm_complete(s, status, e);
		swarm_restart(s);
		return;
	}
	if (status < 0)
		log_warn("this manager is leaving its swarm anyway: %s", err_text(e));
	swarm_stop(s, leave_stopped);
}

static void leave_announced(void *arg)
{
	struct swarm *s = arg;

	if (s->manager)
		manager_leave(s->manager, leave_vote_removed, s);
	else
		swarm_stop(s, leave_stopped);
}

static void leave_tasks_removed(void *arg)
{
	struct swarm *s = arg;

	if (s->closed)
		return;
	if (s->session)
		session_client_leave(s->session, leave_announced, s);
	else
		leave_announced(s);
}

static void leave_withdrawn(void *arg)
{
	struct swarm *s = arg;

	worker_leave(s->worker, leave_tasks_removed, s);
}

/* Leaves a swarm that could not start. A worker is started only to remove the tasks' containers. */
static void leave_stuck(struct swarm *s)
{
	struct err e = ERR_INIT;

	s->phase = SWARM_LEAVING;
	swarm_role_stop(s);
	if (swarm_worker_start(s, &e) == 0) {
		leave_withdrawn(s);
		return;
	}
	log_warn("cannot remove the containers of this node's tasks: %s; remove them with `rm -f`",
		 e.msg);
	swarm_stop(s, leave_stopped);
}

void swarm_withdraw(struct swarm *s, void (*done)(void *arg), void *arg)
{
	bool active = s->phase == SWARM_ACTIVE;

	if (active)
		s->phase = SWARM_LEAVING;
	if (active && s->session && worker_task_count(s->worker))
		session_client_withdraw(s->session, done, arg);
	else
		done(arg);
}

void swarm_leave_now(struct swarm *s, bool force, swarm_done done, void *done_arg)
{
	struct err e = ERR_INIT;
	int rc = 0;

	if (s->phase == SWARM_INACTIVE)
		rc = err_set(&e, -EAGAIN, "This node is not part of a swarm");
	else if (s->phase != SWARM_ACTIVE && !swarm_is_stuck(s))
		rc = err_set(&e, -EAGAIN, "this node is joining or leaving a swarm: try again");
	else if (s->phase == SWARM_LOCKED && !force)
		rc = err_set(
			&e, -EAGAIN,
			"Swarm is encrypted and locked. Please unlock it first or use `--force` "
			"to ignore this message.");
	else if (s->state.role == ROLE_MANAGER && !force)
		rc = err_set(&e, -EAGAIN,
			     "You are attempting to leave the swarm on a node that is "
			     "participating as a manager. Removing this manager may cost the swarm "
			     "its quorum, and removing the last manager erases all current state "
			     "of the swarm. Use `--force` to leave anyway.");
	if (rc < 0) {
		done(done_arg, rc, NULL, &e);
		return;
	}
	swarm_ready_cancel(s);
	s->done = done;
	s->done_arg = done_arg;
	if (s->manager)
		manager_leave_prepare(s->manager);
	if (s->phase == SWARM_ACTIVE)
		swarm_withdraw(s, leave_withdrawn, s);
	else
		leave_stuck(s);
}

/* ---- Waiting for a demotion ---- */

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
