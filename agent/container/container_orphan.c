/*
 * Stopping a container that has lost its runtime directory.
 *
 * If the exec root is changed or deleted, the daemon cannot reach the shims of running containers.
 * Such a container is an *orphan*. It cannot be adopted, but it still writes to its volumes, so it
 * counts as running until its cgroup is empty. The daemon sends the stop signal and SIGKILL itself.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/container/container_run.h"
#include "agent/engine/run_dir.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/limits/container.h"
#include "base/log.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/shim/shim_config.h"

#define ROUND_MS 200 /* interval of the checks for a forced removal and the daemon's shutdown */
#define ORPHANED "the exec root was changed or deleted while it ran"
#define PROC_FILE_MAX (1u << 16)
#define PIDS_MAX (1u << 24) /* bytes; enough for the kernel's highest number of processes */

struct orphan {
	struct job job;
	struct op *op;
	struct cgroup cgroup;
	bool has_cgroup;
	char *group, *kept;
	pid_t pid;
	int signal;        /* the stop signal, or 0 once it has been sent */
	uint64_t kill_ms;  /* when the grace period ends */
	uint64_t empty_ms; /* when the cgroup was found empty, or 0 */
	bool finished, has_exit;
	struct shim_exit exit;
};

static bool group_is_populated(const char *path)
{
	struct cgroup cgroup;
	bool populated;

	if (cgroup_open(CGROUP_ROOT, path, &cgroup, NULL) < 0)
		return false;
	populated = cgroup_populated(&cgroup);
	cgroup_done(&cgroup);
	return populated;
}

/* Returns the cgroup of `pid` that is named after the container `id`, or NULL. */
static char *group_of_process(pid_t pid, const char *id)
{
	auto_free char *path = xasprintf("/proc/%d/cgroup", (int)pid);
	auto_buf text = BUF_INIT(PROC_FILE_MAX);
	char *rest, *line;

	if (pid <= 0 || file_read_at(AT_FDCWD, path, &text) < 0 || !text.len)
		return NULL;
	rest = text.p;
	while ((line = strsep(&rest, "\n"))) {
		const char *start = strchr(line, '/');
		const char *name = start ? strstr(start, id) : NULL;

		if (name && name[-1] == '/')
			return xasprintf("%.*s%s", (int)(name - start), start, id);
	}
	return NULL;
}

/* Returns whether the shim of `pid`, which works in its runtime directory, uses a copy of `kept`.
 */
static bool process_uses_copy(pid_t pid, const char *kept)
{
	auto_free char *path = xasprintf("/proc/%d/status", (int)pid);
	auto_buf text = BUF_INIT(PROC_FILE_MAX);
	auto_free char *dir = NULL;
	struct shim_config shim;
	struct stat ours, its;
	const char *parent;
	struct spec spec;
	bool differs;

	parent = file_read_at(AT_FDCWD, path, &text) == 0 ? strstr(buf_text(&text), "\nPPid:")
							  : NULL;
	if (!parent)
		return false;
	dir = xasprintf("/proc/%ld/cwd", strtol(parent + strlen("\nPPid:"), NULL, 10));
	if (run_dir_read(dir, &spec, &shim, NULL) < 0)
		return false;
	differs = shim.keep && stat(shim.keep, &its) == 0 && stat(kept, &ours) == 0 &&
		  (its.st_dev != ours.st_dev || its.st_ino != ours.st_ino);
	spec_done(&spec);
	shim_config_done(&shim);
	return differs;
}

char *orphan_find(const char *kept, pid_t pid, const char *group)
{
	auto_free char *actual = NULL;

	if (group_is_populated(group))
		return xstrdup(group);
	/* The cgroup parent has changed too, unless this daemon runs beside another on a copy. */
	actual = group_of_process(pid, strrchr(kept, '/') + 1);
	if (!actual || !group_is_populated(actual) || process_uses_copy(pid, kept))
		return NULL;
	return TAKE_PTR(actual);
}

/* Sends the stop signal to the init process, or to all if the stored PID is not among them. */
static void orphan_signal(const struct orphan *o)
{
	auto_buf pids = BUF_INIT(PIDS_MAX);
	bool found = false;

	(void)cgroup_pids(&o->cgroup, &pids);
	for (size_t i = 0; o->pid > 0 && i < pids.len / sizeof(pid_t); i++)
		found = found || ((const pid_t *)pids.p)[i] == o->pid;
	if (found)
		(void)kill(o->pid, o->signal);
	else
		(void)cgroup_kill(&o->cgroup, o->signal, NULL);
	(void)cgroup_freeze(&o->cgroup, false, NULL);
}

/* Waits for the exit status, which the shim saves after it has removed the cgroup. */
static void orphan_await_status(struct orphan *o)
{
	if (!o->empty_ms)
		o->empty_ms = clock_mono_ms();
	o->has_exit = shim_exit_read(o->kept, &o->exit, NULL) == 0;
	o->finished = o->has_exit || clock_mono_ms() - o->empty_ms >= LIMIT_ORPHAN_STATUS_MS;
	if (!o->finished)
		(void)poll(NULL, 0, ROUND_MS);
	else if (o->has_cgroup && !o->has_exit)
		(void)cgroup_remove(&o->cgroup, NULL);
}

static void orphan_round_run(struct job *j)
{
	struct orphan *o = container_of(j, struct orphan, job);

	if (o->signal) {
		o->has_cgroup = cgroup_open(CGROUP_ROOT, o->group, &o->cgroup, NULL) == 0;
		if (o->has_cgroup)
			orphan_signal(o);
		o->signal = 0;
	}
	if (o->has_cgroup && !o->empty_ms) {
		if (clock_mono_ms() >= o->kill_ms)
			(void)cgroup_kill(&o->cgroup, SIGKILL, NULL);
		if (cgroup_wait_empty(&o->cgroup, ROUND_MS) < 0)
			return;
	}
	orphan_await_status(o);
}

static void orphan_round_done(struct job *j)
{
	struct orphan *o = container_of(j, struct orphan, job);
	struct container_live *l = o->op->live;

	if (!o->finished && !l->engine->closing) { /* otherwise the next daemon finds it again */
		if (l->forced_removals)
			o->kill_ms = 0;
		job_start(l->engine->config.loop, j);
		return;
	}
	if (o->finished) {
		struct container_end end = container_end_of(o->has_exit ? &o->exit : NULL);

		end.error = ORPHANED;
		container_ended(l, &end);
	}
	op_end(o->op, 0, NULL);
	if (o->has_cgroup)
		cgroup_done(&o->cgroup);
	free(o->group);
	free(o->kept);
	free(o);
}

void orphan_stop(struct op *op, const char *group)
{
	struct container_live *l = op->live;
	struct orphan *o = xcalloc(1, sizeof *o);
	int64_t grace_s = container_grace_s(l->c);

	log_warn("stopping container %s, because its runtime directory is missing from "
		 "%s: " ORPHANED,
		 l->c->name, l->engine->config.exec_root);
	l->c->paused = false; /* orphan_signal() thaws it */
	if (grace_s < 0 || grace_s > SHIM_GRACE_MAX_S)
		grace_s = SHIM_GRACE_MAX_S;
	*o = (struct orphan){
		.job = {.mode = JOB_THREAD, .run = orphan_round_run, .done = orphan_round_done},
		.op = op,
		.group = xstrdup(group),
		.kept = container_data_dir(l->engine, l->c->id),
		.pid = (pid_t)l->c->pid,
		.signal = container_stop_signal(l->c),
		.kill_ms = clock_mono_ms() + (uint64_t)grace_s * 1000};
	job_start(l->engine->config.loop, &o->job);
}
