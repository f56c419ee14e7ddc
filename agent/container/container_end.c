/*
 * Handling a container's exit.
 *
 * Whatever the cause, this records the new state, wakes the waiters, applies the restart policy and
 * releases the container's resources.
 *
 * Volumes that must be unmounted are released before all that, because a client or manager that
 * sees the exit may mount them elsewhere. Until then the stored state is "running", so after a
 * crash the next daemon finds the exit again and repeats the wait.
 */
#include <fcntl.h>
#include <stdio.h>

#include "agent/container/container_run.h"
#include "agent/container/container_view.h"
#include "agent/container/container_volumes.h"
#include "agent/container/container_watch.h"
#include "agent/engine/overlay_holds.h"
#include "agent/engine/run_dir.h"
#include "agent/network/network.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"

struct cleanup {
	struct job job;
	struct deferred deferred;
	struct container_live *live;
	char *dir;
	void (*done)(void *arg);
	void *arg;
};

static void cleanup_end(void *cleanup)
{
	struct cleanup *c = cleanup;
	void (*done)(void *arg) = c->done;
	struct engine *e = c->live->engine;
	void *arg = c->arg;

	free(c->dir);
	free(c);
	done(arg);
	engine_release(e);
}

static void cleanup_none(struct deferred *d)
{
	cleanup_end(container_of(d, struct cleanup, deferred));
}

static void cleanup_run(struct job *j)
{
	struct cleanup *c = container_of(j, struct cleanup, job);

	overlay_holds_trim(c->live->engine->containers->overlays, c->live->c->id);
	j->status = run_dir_remove(c->dir, &j->err);
}

static void cleanup_released(void *cleanup, bool released)
{
	cleanup_end(cleanup);
}

static void cleanup_done(struct job *j)
{
	struct cleanup *c = container_of(j, struct cleanup, job);

	if (j->status < 0)
		log_warn("cannot remove the runtime directory of container %s: %s", c->live->c->id,
			 err_text(&j->err));
	c->live->dirty = false;
	overlay_holds_retire(c->live->engine->containers->overlays, c->live->c->id);
	container_volumes_release(c->live, cleanup_released, c);
}

static void cleanup_disconnected(void *arg, int status, const struct err *err)
{
	struct cleanup *c = arg;

	if (status < 0)
		log_warn("cannot disconnect container %s from its networks: %s", c->live->c->id,
			 err_text(err));
	job_start(c->live->engine->config.loop, &c->job);
}

void container_cleanup(struct container_live *l, void (*done)(void *arg), void *arg)
{
	struct cleanup *c = xcalloc(1, sizeof *c);

	c->live = l;
	c->done = done;
	c->arg = arg;
	engine_hold(l->engine);
	if (!l->dirty) {
		c->deferred.run = cleanup_none;
		engine_defer(l->engine, &c->deferred);
		return;
	}
	c->dir = container_run_dir(l->engine, l->c->id);
	c->job.run = cleanup_run;
	c->job.done = cleanup_done;
	network_container_release(l->engine, l->c, cleanup_disconnected, c);
}

static void op_cleaned(void *arg)
{
	op_end(arg, 0, NULL);
}

static void op_cleanup(struct op *op)
{
	/* It was restarted or has not exited yet, so its next exit cleans up. So does a view. */
	if (op->live->link || op->live->lost || op->live->c->status == CONTAINER_RUNNING ||
	    container_view_is_mounted(op->live))
		op_end(op, 0, NULL);
	else
		container_cleanup(op->live, op_cleaned, op);
}

void container_queue_cleanup(struct container_live *l)
{
	struct op *op = xcalloc(1, sizeof *op);

	op->run = op_cleanup;
	op_queue(l, op, NULL, NULL);
}

static void set_ended(struct container *c, const struct container_end *end)
{
	c->pid = 0;
	c->paused = false;
	c->exit_code = end->exit_code;
	c->oom_killed = c->oom_killed || end->oom_killed;
	c->finished_ns = end->finished_ns ? end->finished_ns : clock_wall_ns();
	str_set(&c->error, str_or_empty(end->error));
}

static void tell_die(struct container_live *l, int64_t ran_ns)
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

/* `goes_on` means that an operation is waiting; if that is a restart, it starts the container. */
static void ended_running(struct container_live *l, const struct container_end *end, bool goes_on)
{
	struct container *c = l->c;
	bool removing = l->removing;
	bool again = !removing && (c->starts_again || restart_wanted(c, end->exit_code));
	int64_t ran_ns;

	if (end->oom_killed && !c->oom_killed)
		container_oom_tell(l);
	set_ended(c, end);
	ran_ns = c->finished_ns - c->started_ns;
	c->status = removing ? CONTAINER_REMOVING : again ? CONTAINER_RESTARTING : CONTAINER_EXITED;
	container_save(l);
	tell_die(l, ran_ns);
	logs_ended(l);
	waits_wake(l, WAIT_NOT_RUNNING);
	container_queue_cleanup(l);
	if (again && !(c->starts_again && goes_on))
		restart_schedule(l, ran_ns);
	else if (again)
		return;
	else if (removing ? l->removal_due : c->host.auto_remove)
		container_queue_remove(l, removing ? c->volumes_go : true);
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

/* An exit that waits for the release of the container's volumes. */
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

void container_ended(struct container_live *l, const struct container_end *end)
{
	struct pending_exit *p;

	live_timer_stop(l); /* cancels the grace period */
	health_stop(l);
	container_oom_end(l);
	if (l->pidfd >= 0)
		close(TAKE_FD(l->pidfd));
	if (l->c->status != CONTAINER_RUNNING || !container_volumes_need_release(l)) {
		exit_record(l, end);
		return;
	}
	p = xcalloc(1, sizeof *p);
	*p = (struct pending_exit){.live = l, .end = *end, .error = xstrdup(end->error)};
	l->c->releasing = true;
	network_container_withdraw_names(l->engine, l->c);
	engine_notify_ready(l->engine, l->c);
	container_volumes_release(l, exit_released, p);
}
