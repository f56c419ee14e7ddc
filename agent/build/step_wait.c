/*
 * Supervises a running step.
 *
 * Its output is forwarded as it arrives. The step is killed if the build is cancelled, if it
 * reaches its limit of processes, or if it fills the disk. Failed forks and writes are not enough
 * to end it, because a script may ignore them and try again forever.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include "agent/build/step.h"
#include "agent/container/spec/container_spec.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/limits/build/run.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/cgroup/cgroup_pids.h"

#define DISK_CHECK_MS 100

struct step_wait {
	struct step *step;
	struct build_exit *exit;
	int pids;           /* see cgroup_pids_watch(); negative once there is nothing to watch */
	int disk;           /* the upper directory */
	uint64_t check_ms;  /* when to check the disk next */
	uint64_t killed_ms; /* the shim's last sign of life since the kill; 0 before the kill */
	bool exited;
};

/* Kills the init process, and the kernel kills the rest of its PID namespace. Thread-safe. */
static void step_kill(void *arg)
{
	const struct step *s = arg;

	(void)syscall(SYS_pidfd_send_signal, s->fds.pid, SIGKILL, NULL, 0);
}

static void step_set_reason(struct build_exit *exit, const char *reason)
{
	if (!exit->reason[0])
		(void)snprintf(exit->reason, sizeof exit->reason, "%s", reason);
}

static void step_kill_for(struct step_wait *w, const char *reason)
{
	step_set_reason(w->exit, reason);
	step_kill(w->step);
	if (!w->killed_ms)
		w->killed_ms = clock_mono_ms();
}

static void step_check_pids(struct step_wait *w)
{
	int rc = cgroup_pids_refused(w->pids);

	if (rc > 0) {
		auto_free char *reason = xasprintf(
			"the step reached its limit of %" PRId64 " processes and threads; "
			"look for a loop that forks, or run fewer jobs in parallel",
			w->step->pids_limit);

		step_kill_for(w, reason);
	}
	if (rc != 0)
		fd_close_at(&w->pids);
}

/* File systems that allocate inodes on demand, such as Btrfs, report a total of 0. */
static bool disk_is_out_of_inodes(int fd)
{
	struct statvfs disk;

	return fstatvfs(fd, &disk) == 0 && disk.f_files && disk.f_favail < LIMIT_BUILD_SPARE_INODES;
}

static void step_check_disk(struct step_wait *w)
{
	w->check_ms = clock_mono_ms() + DISK_CHECK_MS;
	if (file_check_space(w->disk, 0) == -ENOSPC || disk_is_out_of_inodes(w->disk))
		step_kill_for(w, "no space left on device: the disk of the data root is full; free "
				 "some space, for example with `shoal builder prune`");
}

static int step_on_exited(struct step_wait *w, const struct shim_frame *f, struct err *e)
{
	struct shim_state state;

	if (shim_get_state(f, &state, NULL) < 0)
		return err_set(e, -EPROTO, "the shim sent a malformed message");
	w->exited = true;
	w->exit->code = (int)state.exit_code;
	if (state.exit_code && state.oom)
		step_set_reason(w->exit,
				"cannot allocate memory: the kernel killed a process because "
				"the step or the host ran out of memory");
	if (state.exit_code)
		step_check_disk(w);
	return 0;
}

static int step_take_frames(struct step_wait *w, struct err *e)
{
	const struct build_process *p = w->step->process;
	struct shim_frame f;
	int rc;

	while ((rc = shim_client_next(&w->step->shim, &f)) > 0) {
		if (f.type == SHIM_EXITED) /* it follows all output */
			return step_on_exited(w, &f, e);
		if (f.type == SHIM_STDOUT || f.type == SHIM_STDERR)
			p->output(p->arg, f.type == SHIM_STDOUT ? BUILD_STDOUT : BUILD_STDERR,
				  f.body, f.len);
		if (w->killed_ms)
			w->killed_ms = clock_mono_ms();
	}
	return rc < 0 ? err_set(e, rc, "the shim sent a malformed message") : 0;
}

static int step_poll(struct step_wait *w, struct err *e)
{
	struct pollfd fds[] = {{.fd = w->step->shim.fd, .events = POLLIN},
			       {.fd = w->pids, .events = POLLPRI}};
	int rc;

	if (poll(fds, ARRAY_LEN(fds), DISK_CHECK_MS) < 0 && errno != EINTR)
		return err_sys(e, "cannot wait for the shim");
	/* With cgroup v1, Linux 6.18 counts refused forks but sends no notification. */
	if (fds[1].revents || (w->pids >= 0 && clock_mono_ms() >= w->check_ms))
		step_check_pids(w);
	if (clock_mono_ms() >= w->check_ms)
		step_check_disk(w);
	if (cancel_is_signaled(w->step->process->cancel))
		step_kill_for(w, "");
	if (w->killed_ms && clock_mono_ms() - w->killed_ms > LIMIT_BUILD_SHIM_MS)
		return err_set(e, -ETIMEDOUT,
			       "the step was killed, but its shim has not reported the exit");
	rc = shim_client_read(&w->step->shim);
	return rc < 0 ? err_code(e, rc, "lost the connection to the step's shim") : 0;
}

/* A program that cannot be executed is a failure of the step, and the shim reports its exit. */
static int step_start(struct step_wait *w, struct err *e)
{
	struct shim_client *shim = &w->step->shim;
	int code = 0;
	int rc = shim_attach(shim, SHIM_STREAM_STDOUT | SHIM_STREAM_STDERR, LIMIT_BUILD_SHIM_MS, e);

	if (rc == 0)
		rc = shim_start(shim, LIMIT_BUILD_SHIM_MS, &code, e);
	if (!code)
		return rc;
	w->exit->not_executed = true;
	step_set_reason(w->exit, err_text(e));
	*e = ERR_INIT;
	return 0;
}

int step_start_and_wait(struct step *s, struct build_exit *ret, struct err *e)
{
	auto_free char *group = container_cgroup_path(s->c, s->host->engine->config.cgroup_parent);
	struct step_wait w = {.step = s,
			      .exit = ret,
			      .pids = cgroup_pids_watch(CGROUP_ROOT, group),
			      .disk = open(s->process->root.upper, O_PATH | O_CLOEXEC),
			      .check_ms = clock_mono_ms() + DISK_CHECK_MS};
	struct cancel_watch watch;
	int rc = step_start(&w, e);

	/* The watch also works while this thread is blocked in the output callback. */
	cancel_watch(s->process->cancel, &watch, step_kill, s);
	while (rc == 0 && (rc = step_take_frames(&w, e)) == 0 && !w.exited)
		rc = step_poll(&w, e);
	cancel_unwatch(&watch);
	fd_close_at(&w.pids);
	fd_close_at(&w.disk);
	return rc;
}
