/*
 * Starting a process in a running container: the parent's side.
 *
 * The program and its settings come from config.json or process.json, never from the container. See
 * launch.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/launch/launch_internal.h"
#include "runtime/container/process/process.h"
#include "runtime/container/seccomp/seccomp_filter.h"
#include "runtime/container/userns.h"

static const struct {
	const char *file;
	unsigned int flag;
} namespaces[] = {
	{"pid", CLONE_NEWPID},       {"user", CLONE_NEWUSER}, {"mnt", CLONE_NEWNS},
	{"net", CLONE_NEWNET},       {"ipc", CLONE_NEWIPC},   {"uts", CLONE_NEWUTS},
	{"cgroup", CLONE_NEWCGROUP}, {"time", CLONE_NEWTIME},
};

/*
 * Adds the CLONE_NEW* flags of the namespaces that `pid` does not share with us. A namespace that
 * cannot be compared is an error, because the new process would stay in the host's.
 */
static int unshared_namespaces(pid_t pid, unsigned int *flags, struct err *e)
{
	char path[64];

	for (size_t i = 0; i < ARRAY_LEN(namespaces); i++) {
		struct stat own, other;

		snprintf(path, sizeof(path), "/proc/self/ns/%s", namespaces[i].file);
		if (stat(path, &own) < 0) {
			if (errno == ENOENT) /* the kernel lacks this kind */
				continue;
			return err_sys(e, "cannot stat %s", path);
		}
		snprintf(path, sizeof(path), "/proc/%d/ns/%s", (int)pid, namespaces[i].file);
		if (stat(path, &other) < 0)
			return errno == ENOENT ? err_set(e, -ESRCH,
							 "the container has stopped, or its main "
							 "thread has exited")
					       : err_sys(e, "cannot stat %s", path);
		if (own.st_ino != other.st_ino || own.st_dev != other.st_dev)
			*flags |= namespaces[i].flag;
	}
	return 0;
}

/*
 * Runs the bridge process. An unprivileged user can join the PID namespace only after joining the
 * user namespace that owns it. That cannot be undone, so an intermediate process does it.
 */
_Noreturn static void exec_run_bridge(const struct exec *x, const struct init_args *a)
{
	struct init_args child = *a;
	struct err e = ERR_INIT;
	int pidfd = -1, rc = 0;
	pid_t pid;

	/* Keep the container from inspecting this process once it has joined (CVE-2016-9962). */
	(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	child.unshared &= ~(unsigned int)(CLONE_NEWPID | CLONE_NEWUSER);
	if (setns(x->pidfd, CLONE_NEWUSER | CLONE_NEWPID) < 0)
		rc = err_sys(&e, "cannot join the container's user namespace");
	if (rc == 0)
		rc = userns_become_root(&e);
	if (rc == 0) {
		(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
		pid = bridge_clone(0, &pidfd);
		if (pid == 0)
			init_exec(&child);
		if (pid < 0)
			err_sys(&e, "cannot create a process in the container");
	}
	bridge_exit(a->sync, pidfd, &e);
}

/*
 * Clones a child into the container's PID namespace, then restores the caller's. If the container
 * has enabled controllers for child cgroups, its own cgroup cannot hold processes, so the child
 * joins the init's cgroup instead.
 */
static int clone_exec(const struct exec *x, const struct init_args *a, struct launched_container *c,
		      int other, struct err *e)
{
	auto_close int back = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);
	bool bridge = geteuid() != 0 && (a->unshared & CLONE_NEWUSER);
	bool pid = !bridge && (a->unshared & CLONE_NEWPID);
	struct init_args child = *a;
	struct cgroup inner = {0};
	int into = a->cgroup && a->cgroup->v2 ? a->cgroup->dir[CGROUP_UNIFIED] : -1;
	int rc = 0;

	child.unshared &= ~(unsigned int)CLONE_NEWPID;
	if (pid && (back < 0 || setns(x->pidfd, CLONE_NEWPID) < 0))
		return err_sys(e, "cannot join the container's pid namespace");
	c->pid = launch_clone(0, into, SIGCHLD, &c->pidfd);
	if (c->pid < 0 && errno == EBUSY && into >= 0) {
		rc = cgroup_open_of(x->pid, a->cgroup, &inner, e);
		if (rc == 0)
			c->pid = launch_clone(0, inner.dir[CGROUP_UNIFIED], SIGCHLD, &c->pidfd);
	}
	if (c->pid == 0) {
		close(other);
		if (bridge)
			exec_run_bridge(x, a);
		init_exec(&child);
	}
	if (c->pid < 0) {
		c->pid = 0;
		rc = rc < 0 ? rc : err_sys(e, "cannot create a process in the container");
	}
	if (inner.path)
		cgroup_done(&inner);
	if (pid)
		(void)setns(back, CLONE_NEWPID);
	return rc;
}

static int exec_start(const struct exec *x, const struct buf *filter, unsigned int flags,
		      struct launched_container *c, int *ret_exit_code, struct err *e)
{
	struct init_args a = {.launch = x->launch,
			      .cgroup = x->cgroup,
			      .filter = filter,
			      .filter_flags = flags,
			      .exec = x};
	int pair[2];
	int rc = unshared_namespaces(x->pid, &a.unshared, e);

	if (rc < 0)
		return rc;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket pair");
	c->sync = pair[0];
	a.sync = pair[1];
	/*
	 * Set the initial affinity on ourselves, so that the child has it before it joins the
	 * cgroup.
	 */
	rc = process_set_affinity(x->launch->spec->process.exec_affinity.initial, e);
	if (rc == 0)
		rc = clone_exec(x, &a, c, pair[0], e);
	close(pair[1]);
	if (rc == 0 && geteuid() != 0 && (a.unshared & CLONE_NEWUSER))
		rc = bridge_await(c, e);
	if (rc < 0)
		return rc;
	rc = launch_set_oom_score(c->pid, &x->launch->spec->process, e);
	if (rc < 0)
		return rc;
	return launch_await(c, SYNC_READY, ret_exit_code, e);
}

int launch_exec(const struct exec *x, struct launched_container *ret, int *ret_exit_code,
		struct err *e)
{
	auto_buf filter = BUF_INIT(SECCOMP_BPF_MAX);
	struct launched_container c = CONTAINER_INIT;
	unsigned int flags = 0;
	int rc = launch_filter(x->launch, &filter, &flags, e);

	if (rc == 0)
		rc = exec_start(x, &filter, flags, &c, ret_exit_code, e);
	if (rc < 0) {
		launch_abort(&c);
		return rc;
	}
	*ret = c;
	return 0;
}
