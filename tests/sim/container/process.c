/*
 * The simulated processes and their cgroups.
 *
 * A process writes numbered records. It exits by itself, on a signal, or at the end of its input.
 * On SIGTERM it dies, exits after a while, or continues. The seed decides.
 */
#include <signal.h>

#include "base/clock.h"
#include "base/mem.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/cgroup/cgroup_oom.h"
#include "runtime/container/process/ps.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

#define FIRST_PID 5000001     /* above those of real processes */
#define STUCK_US (40 * SIM_S) /* longer than the daemon waits after SIGKILL */

struct process *process_new(struct subject *s, struct process *init)
{
	struct process *p = xcalloc(1, sizeof *p);

	*p = (struct process){.subject = s, .init = init, .begun = tick(), .next = rig.processes};
	p->pid = p->next ? p->next->pid + 1 : FIRST_PID;
	rig.processes = p;
	if (!init) {
		p->previous = s->run;
		s->run = p;
	}
	return p;
}

struct process *process_by_pid(unsigned pid)
{
	struct process *p = rig.processes;

	while (p && p->pid != pid)
		p = p->next;
	return p;
}

struct process *process_by_dir(const char *dir)
{
	struct process *p = rig.processes;

	while (p && !(p->dir && strcmp(p->dir, dir) == 0))
		p = p->next;
	return p;
}

/* Health checks never cease, so they do not keep a history from settling. */
void process_progress(const struct process *p)
{
	if (!p->probe)
		rig.progress = rig.sim.now;
}

static bool process_is_frozen(const struct process *p)
{
	return (p->init ? p->init : p)->frozen;
}

void process_write(struct process *p)
{
	if (!process_is_alive(p) || process_is_frozen(p))
		return;
	TRACE("process %u writes record %u", p->pid, p->written);
	shim_output(p, &(struct record){p->pid, p->written++});
}

void process_exit(struct process *p, int code)
{
	if (p->exited)
		return;
	TRACE("process %u exits with %d", p->pid, code);
	p->exited = tick();
	p->code = code;
	p->frozen = false;
	p->state.finished_ns = clock_wall_ns();
	for (struct process *other = rig.processes; other; other = other->next)
		if (other->init == p)
			process_exit(other, 128 + SIGKILL);
	host_after(some_time(), shim_finish, p);
}

static void doomed_fire(void *arg)
{
	struct process *p = arg;

	if (process_is_frozen(p) && (rig.cgroup_v1 || !p->killed))
		return;
	if (!p->killed && percent(50))
		process_write(p);
	process_exit(p, p->code);
}

void process_doom(struct process *p, int code)
{
	if (p->doomed || p->exited)
		return;
	p->doomed = true;
	p->code = code;
	host_after(some_time(), doomed_fire, p);
}

/* Each process has its own code, so that a client cannot be given that of another by chance. */
static void lifetime_fire(void *arg)
{
	struct process *p = arg;

	if (p->init || !rig.calm)
		process_doom(p, percent(25) ? 0 : 1 + (int)(p->pid % 100));
}

void process_execute(struct process *p)
{
	TRACE("process %u is executed", p->pid);
	p->executed = tick();
	check_execution(p);
	streams_bind(p);
	if (percent(70))
		process_write(p);
	if (p->reads ? p->input_closed : p->init || percent(30))
		host_after(percent(50) ? 0 : (p->init ? 2 : 10) * some_time(), lifetime_fire, p);
}

void process_close_input(struct process *p)
{
	p->input_closed = true;
	if (p->reads && p->executed)
		lifetime_fire(p);
}

static void process_kill(struct process *p)
{
	if (p->killed)
		return;
	p->stuck = !p->init && !p->subject->has_probe && !p->doomed && percent(10) &&
		   failure_strikes(p->subject, "the exit after SIGKILL");
	p->killed = p->doomed = true;
	p->code = 128 + SIGKILL;
	host_after(p->stuck ? STUCK_US : some_time(), doomed_fire, p);
}

void process_signal(struct process *p, int signal)
{
	TRACE("process %u gets signal %d", p->pid, signal);
	p->signalled = tick();
	if (signal == SIGUSR1) {
		process_write(p);
		return;
	}
	p->terminated = true;
	check_termination(p);
	if (signal == SIGKILL)
		process_kill(p);
	else if (percent(40))
		process_doom(p, 128 + signal);
	else if (percent(60))
		host_after(10 * some_time(), lifetime_fire, p);
}

/* ---- Cgroups ---- */

static struct process *cgroup_process(const char *path)
{
	const struct subject *s = subject_find(path);
	struct process *p = s ? s->run : NULL;

	return p && p->spawned && (p->listening || !p->exited) ? p : NULL;
}

/* The callers use a cgroup before they block, so this identifies it. */
static struct process *opened;

WRAP(cgroup_open);
int wrap_cgroup_open(const char *root, const char *path, struct cgroup *ret, struct err *e)
{
	opened = cgroup_process(path);
	return opened ? 0 : err_set(e, -ENOENT, "the cgroup does not exist");
}

WRAP(cgroup_pause);
int wrap_cgroup_pause(const struct cgroup *c, bool frozen, int timeout_ms, struct err *e)
{
	struct process *p = opened;

	TRACE("process %u is %s", p->pid, frozen ? "frozen" : "thawed");
	p->frozen = frozen && !p->exited;
	for (struct process *other = rig.processes; !frozen && other; other = other->next)
		if (other->doomed && !other->exited && (other == p || other->init == p))
			host_after(some_time(), doomed_fire, other);
	p->subject->busy[STAGE_FREEZING]++;
	job_sleep(some_time());
	p->subject->busy[STAGE_FREEZING]--;
	return p->exited && !p->listening ? err_set(e, -ESRCH, "the cgroup is gone") : 0;
}

WRAP(cgroup_frozen_at);
bool wrap_cgroup_frozen_at(const char *root, const char *path)
{
	return cgroup_process(path) && cgroup_process(path)->frozen;
}

STUB(cgroup_done, void, (struct cgroup * c), 0);
STUB(cgroup_oom_open, int, (const char *root, const char *path, struct cgroup_oom *ret), -ENOENT);
STUB(cgroup_pids, int, (const struct cgroup *c, struct buf *ret), 0);
STUB(ps_run, int, (char *const *argv, int ms, struct buf *ret, struct err *e),
     buf_adds(ret, "PID CMD\n"));
