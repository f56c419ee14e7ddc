/*
 * Deadlines that hold whatever the daemon does: the end of a freeze, and of a writer lease
 * (docs/design/volumes.md).
 *
 * The shim itself can block, in a hook or on the disk of its log. A lease is therefore enforced by
 * a *watchdog*, a child process that shares the deadline with the shim and does nothing else.
 */
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/clock_boot.h"
#include "base/mem.h"
#include "runtime/container/shim/shim.h"

#define SETTLE_MS 5000 /* how long the processes may take to freeze */
#define WATCH_MS 250   /* the watchdog's interval, which also covers a suspended host */

struct shim_lease {
	_Atomic uint64_t deadline_ms;
	atomic_bool expired;
};

static int deadline_check(const struct shim *s, struct err *e)
{
	if (s->exited)
		return err_set(e, -ESRCH, "it has stopped");
	if (!s->container.has_cgroup || !cgroup_populated(&s->container.cgroup))
		return err_set(e, -EOPNOTSUPP, "its runtime keeps no process in its cgroup");
	return 0;
}

/* ---- Freezing ---- */

int shim_freeze(struct shim *s, struct peer *p, uint32_t limit_ms, struct err *e)
{
	uint64_t thaw_ms = clock_mono_ms() + limit_ms;

	if (s->ending)
		return err_set(e, -ESHUTDOWN, "the host is shutting down");
	if (deadline_check(s, e) < 0)
		return e->code;
	if (cgroup_pause(&s->container.cgroup, true, (int)MIN_OF(limit_ms, SETTLE_MS), e) < 0)
		return e->code == -ENOSYS ? -EOPNOTSUPP : e->code; /* -ENOSYS means an old shim */
	s->freezer = p;
	s->thaw_ms = thaw_ms;
	return 0;
}

void shim_thaw(struct shim *s)
{
	if (TAKE_PTR(s->freezer) && !s->exited)
		(void)cgroup_freeze(&s->container.cgroup, false, NULL);
}

void shim_thaw_if_due(struct shim *s, int *timeout_ms)
{
	uint64_t now;

	if (!s->freezer)
		return;
	now = clock_mono_ms();
	if (now >= s->thaw_ms)
		shim_thaw(s);
	else if (*timeout_ms < 0 || s->thaw_ms - now < (uint64_t)*timeout_ms)
		*timeout_ms = (int)MIN_OF(s->thaw_ms - now, (uint64_t)INT_MAX);
}

/* ---- The lease ---- */

static bool cgroup_has_fd(const struct cgroup *g, int fd)
{
	for (int h = 0; h < CGROUP_HIERARCHIES; h++)
		if (g->dir[h] == fd)
			return true;
	return false;
}

/* Kills the container at the deadline, or as soon as the shim is gone. */
static _Noreturn void watchdog_run(const struct shim *s)
{
	const struct cgroup *g = &s->container.cgroup;
	uint64_t now, deadline;
	int last = STDERR_FILENO;

	(void)prctl(PR_SET_NAME, "shoal-lease", 0, 0, 0);
	/* The daemon detects the shim's death by its lock and sockets, so keep only the cgroup. */
	for (int h = 0; h < CGROUP_HIERARCHIES; h++)
		last = MAX_OF(last, g->dir[h]);
	(void)syscall(SYS_close_range, last + 1, ~0U, 0);
	for (int fd = STDERR_FILENO + 1; fd < last; fd++)
		if (!cgroup_has_fd(g, fd))
			(void)close(fd);
	while ((now = clock_boot_ms()) < (deadline = s->lease->deadline_ms) &&
	       getppid() == (pid_t)s->state.shim_pid)
		(void)poll(NULL, 0, (int)MIN_OF(deadline - now, (uint64_t)WATCH_MS));
	s->lease->expired = now >= deadline;
	do
		(void)cgroup_kill(g, SIGKILL, NULL);
	while (cgroup_wait_empty(g, WATCH_MS) < 0);
	_exit(0);
}

static int watchdog_start(struct shim *s, struct err *e)
{
	pid_t pid = fork();

	if (pid == 0)
		watchdog_run(s);
	if (pid < 0)
		return err_sys(e, "cannot start the watchdog of its lease");
	s->watchdog = pid;
	return 0;
}

int shim_lease_set(struct shim *s, uint64_t deadline_ms, struct err *e)
{
	if (shim_lease_has_expired(s))
		return err_set(e, -ETIME, SHIM_LEASE_EXPIRED);
	if (deadline_ms == UINT64_MAX) {
		shim_lease_end(s);
		return 0;
	}
	if (!s->watchdog && deadline_check(s, e) < 0)
		return e->code;
	if (!s->lease) {
		void *page = mmap(NULL, sizeof *s->lease, PROT_READ | PROT_WRITE,
				  MAP_SHARED | MAP_ANONYMOUS, -1, 0);

		if (page == MAP_FAILED)
			return err_sys(e, "cannot allocate its lease");
		s->lease = page;
	}
	s->lease->deadline_ms = deadline_ms;
	return s->watchdog ? 0 : watchdog_start(s, e);
}

bool shim_lease_has_expired(const struct shim *s)
{
	return s->lease && s->lease->expired;
}

void shim_lease_end(struct shim *s)
{
	if (!s->watchdog)
		return;
	(void)kill(s->watchdog, SIGKILL);
	(void)waitpid(s->watchdog, NULL, 0);
	s->watchdog = 0;
	if (shim_lease_has_expired(s)) /* the watchdog may not have finished */
		(void)cgroup_kill(&s->container.cgroup, SIGKILL, NULL);
}
