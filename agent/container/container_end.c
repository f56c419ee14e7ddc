/*
 * Handling a container's exit.
 *
 * Whatever the cause, this records the new state, wakes the waiters, applies the restart policy and
 * releases the container's resources.
 *
 * It first frees the published ports and unmounts the volumes, because a client or manager that
 * sees the exit may use them elsewhere. Until then the stored state is "running", so after a
 * crash the next daemon finds the exit again and repeats the wait.
 */
#include <stdio.h>

#include "agent/container/container_run.h"
#include "agent/container/exec/exec_live.h"
#include "agent/container/health/container_health.h"
#include "agent/container/logs/container_log.h"
#include "agent/container/mounts/container_cleanup.h"
#include "agent/container/mounts/container_view.h"
#include "agent/container/mounts/container_volumes.h"
#include "agent/container/usage/container_usage.h"
#include "agent/network/network.h"
#include "base/clock.h"

static void set_ended(struct container *c, const struct container_end *end)
{
	c->pid = 0;
	c->paused = false;
	c->exit_code = end->exit_code;
	c->oom_killed = c->oom_killed || end->oom_killed;
	c->finished_ns = end->finished_ns ? end->finished_ns : clock_wall_ns();
	str_set(&c->error, str_or_empty(end->error));
}

static void die_event(struct container_live *l, int64_t ran_ns)
{
	struct strmap extra = {0};
	char text[32];

	(void)snprintf(text, sizeof text, "%d", l->c->exit_code);
	strmap_set(&extra, "exitCode", text);
	(void)snprintf(text, sizeof text, "%lld", (long long)(MAX_OF(ran_ns, 0) / NS_PER_SEC));
	strmap_set(&extra, "execDuration", text);
	container_event_with(l, "die", &extra);
	strmap_done(&extra);
}

/* `op_waits` means that an operation is waiting; if that is a restart, it starts the container. */
static void ended_running(struct container_live *l, const struct container_end *end, bool op_waits)
{
	struct container *c = l->c;
	bool removing = l->removing;
	bool again = !removing && (c->starts_again || restart_wanted(c, end->exit_code));
	int64_t ran_ns;

	if (end->oom_killed && !c->oom_killed)
		container_oom_report(l);
	set_ended(c, end);
	ran_ns = c->finished_ns - c->started_ns;
	c->status = removing ? CONTAINER_REMOVING : again ? CONTAINER_RESTARTING : CONTAINER_EXITED;
	container_save(l);
	die_event(l, ran_ns);
	attaches_exited(&l->attaches);
	logs_ended(l);
	waits_wake(l, WAIT_NOT_RUNNING);
	container_queue_cleanup(l);
	if (again && !(c->starts_again && op_waits))
		container_start_delayed(l, ran_ns);
	else if (again)
		return;
	else if (removing ? l->removal_due : c->host.auto_remove)
		container_queue_remove(l, removing ? c->remove_volumes : true);
}

static void exit_record(struct container_live *l, const struct container_end *end)
{
	struct op *op = TAKE_PTR(l->exit_op);

	l->killing = false;
	if (l->c->status == CONTAINER_RUNNING || l->removing)
		ended_running(l, end, op != NULL);
	if (op)
		l->exit_then(op);
}

/* An exit that waits for the release of the container's ports and volumes. */
struct pending_exit {
	struct container_live *live;
	struct container_end end;
	char *error;
};

static void exit_released(void *arg, bool released)
{
	auto_free struct pending_exit *p = arg;
	auto_free char *error = p->error;
	struct container_live *l = p->live;

	l->c->releasing = false;
	ops_resume(l);
	p->end.error = error;
	if (released || !l->engine->closing)
		exit_record(l, &p->end);
}

static void exit_release_volumes(struct pending_exit *p)
{
	struct container_live *l = p->live;

	if (!container_volumes_need_release(l)) {
		exit_released(p, true);
		return;
	}
	if (l->view)
		container_view_set_deadline(l->view);
	container_volumes_release(l, exit_released, p);
}

static void exit_ports_freed(void *arg, int status, const struct err *err)
{
	struct pending_exit *p = arg;
	struct engine *engine = p->live->engine;

	exit_release_volumes(p);
	engine_release(engine);
}

/*
 * The cleanup frees the ports instead if another operation may be changing them. It does so for
 * tasks too, whose successors wait for it.
 */
static bool exit_waits_for_ports(const struct container_live *l)
{
	return l->c->ports.n && !l->c->task && !l->restoring && l->ops == l->exit_op;
}

void container_ended(struct container_live *l, const struct container_end *end)
{
	bool ports = exit_waits_for_ports(l);
	struct pending_exit *p;

	live_timer_stop(l); /* cancels the grace period */
	health_stop(l);
	execs_drop_unstarted(l);
	container_oom_end(l);
	if (l->pidfd >= 0)
		close(TAKE_FD(l->pidfd));
	if (l->c->status != CONTAINER_RUNNING || !(ports || container_volumes_need_release(l))) {
		exit_record(l, end);
		return;
	}
	p = xcalloc(1, sizeof *p);
	*p = (struct pending_exit){.live = l, .end = *end, .error = xstrdup(end->error)};
	l->c->releasing = true;
	network_container_withdraw_names(l->engine, l->c);
	engine_notify_ready(l->engine, l->c);
	if (ports) {
		engine_hold(l->engine);
		network_container_free_ports(l->engine, l->c, exit_ports_freed, p);
	} else {
		exit_release_volumes(p);
	}
}
