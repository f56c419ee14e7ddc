/*
 * The container's init, from clone3() to execve().
 *
 * It starts in the new namespaces with the host's root still visible, so nothing from the container
 * may be executed or trusted before rootfs_enter(). See init.h.
 */
#include "runtime/container/launch/init.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/keyctl.h>
#include <linux/sched.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/root/path.h"
#include "runtime/container/launch/self.h"
#include "runtime/container/process/process.h"
#include "runtime/container/root/rootfs.h"
#include "runtime/container/process/user.h"
#include "runtime/container/userns.h"

struct init {
	const struct init_args *a;
	const struct spec *spec;
	struct rootfs root;
	struct process process;
	struct user_info user;
	int console, slave, dns_udp, dns_tcp;
	int sync; /* the socket to the parent, or to the caller of launch_start() */
};

/* It waits for memory, because the parent would take a lost SYNC_FAILED for a successful start. */
int sync_send(int fd, const struct sync_message *m, const int *fds, size_t n_fds)
{
	const int retry_ms = 10;

	while (fd_pass_send(fd, m, sizeof(*m), fds, n_fds, 0) < 0) {
		if (!send_lacks_memory(errno))
			return -errno;
		(void)poll(NULL, 0, retry_ms);
	}
	return 0;
}

int sync_recv(int fd, struct sync_message *ret, int *ret_fds, size_t max, size_t *ret_n)
{
	ssize_t n;

	*ret_n = 0;
	n = fd_pass_recv(fd, ret, sizeof(*ret), ret_fds, max, ret_n, 0);
	if (n <= 0)
		return n < 0 ? -errno : 0;
	ret->text[sizeof(ret->text) - 1] = 0;
	return n == (ssize_t)sizeof(*ret) ? 1 : -EPROTO;
}

_Noreturn static void init_fail(struct init *i, const struct err *e, int exit_code)
{
	struct sync_message m = {.type = SYNC_FAILED, .code = e->code, .exit_code = exit_code};

	snprintf(m.text, sizeof(m.text), "%s", err_text(e));
	(void)sync_send(i->sync, &m, NULL, 0);
	_exit(exit_code ? exit_code : 1);
}

/* Waits for SYNC_CONTINUE, and exits if the parent has died. */
static void await_continue(struct init *i)
{
	struct sync_message m;
	size_t n;

	if (sync_recv(i->sync, &m, NULL, 0, &n) <= 0 || m.type != SYNC_CONTINUE)
		_exit(1);
}

/*
 * On v1 the init joins its cgroups here, while it still has its parent's privileges. On v2 it was
 * cloned into its cgroup.
 */
static int join_cgroup(const struct init_args *a, struct err *e)
{
	return a->cgroup && !a->cgroup->v2 && !a->in_cgroup ? cgroup_join_self(a->cgroup, e) : 0;
}

int init_await_place(const struct init_args *a, struct err *e)
{
	struct sync_message m;
	size_t n;

	if (!a->launch->place)
		return 0;
	if (sync_recv(a->sync, &m, NULL, 0, &n) > 0 && m.type == SYNC_CONTINUE)
		return 0;
	return err_set(e, -EPIPE, "the runtime has exited");
}

/* Must run after joining the cgroup, which becomes the root of the new namespace. */
static int make_cgroupns(struct init *i, struct err *e)
{
	if (i->a->new_cgroupns && unshare(CLONE_NEWCGROUP) < 0)
		return err_sys(e, "cannot create a cgroup namespace");
	return 0;
}

/*
 * A new time namespace applies only to children until a process enters it explicitly. Its offsets
 * must be set before that.
 */
static int make_timens(struct init *i, struct err *e)
{
	auto_close int offsets = -1;
	auto_close int ns = -1;
	auto_free char *text = NULL;

	if (!i->a->new_timens)
		return 0;
	if (unshare(CLONE_NEWTIME) < 0)
		return err_sys(e, "cannot create a time namespace");
	for (size_t k = 0; k < i->spec->linux_.time_offsets.n; k++) {
		const struct spec_time_offset *o = &i->spec->linux_.time_offsets.v[k];
		int n;

		fd_close_at(&offsets);
		offsets = open("/proc/self/timens_offsets", O_WRONLY | O_CLOEXEC);
		free(text);
		text = xasprintf("%s %" PRId64 " %" PRId64 "\n", o->clock,
				 o->secs == SPEC_UNSET ? 0 : o->secs,
				 o->nanosecs == SPEC_UNSET ? 0 : o->nanosecs);
		n = (int)strlen(text);
		if (offsets < 0 || write(offsets, text, (size_t)n) != n)
			return err_sys(e, "cannot set linux.timeOffsets.%s", o->clock);
	}
	ns = open("/proc/self/ns/time_for_children", O_RDONLY | O_CLOEXEC);
	if (ns < 0 || setns(ns, CLONE_NEWTIME) < 0)
		return err_sys(e, "cannot enter the time namespace");
	return 0;
}

/*
 * Joins a new session keyring, so that the container cannot read the keys of whoever started it.
 * The keyring is anonymous, because a name could match an existing keyring, which would be joined.
 */
static int make_keyring(struct init *i, struct err *e)
{
	if (i->a->launch->no_new_keyring)
		return 0;
	if (syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL, 0, 0, 0) < 0 && errno != ENOSYS)
		return err_sys(e, "cannot create a session keyring (see --no-new-keyring)");
	return 0;
}

static int set_names(struct init *i, struct err *e)
{
	const char *host = i->spec->hostname, *domain = i->spec->domainname;

	if (str_is_set(host) && sethostname(host, strlen(host)) < 0)
		return err_sys(e, "cannot set the host name %s", host);
	if (str_is_set(domain) && setdomainname(domain, strlen(domain)) < 0)
		return err_sys(e, "cannot set the domain name %s", domain);
	return 0;
}

/* Determines the user, by name from the image or by ID from config.json, and its default HOME. */
static int init_find_user(struct init *i, struct err *e)
{
	const struct spec_user *u = &i->spec->process.user;
	const struct launch *l = i->a->launch;
	struct process *p = &i->process;
	char number[24];
	bool want_home = !process_getenv(&i->spec->process.env, "HOME");
	int rc = 0;

	p->uid = u->uid == SPEC_UNSET ? 0 : (uint32_t)u->uid;
	p->gid = u->gid == SPEC_UNSET ? 0 : (uint32_t)u->gid;
	p->gids = u->additional_gids.v;
	p->n_gids = u->additional_gids.n;
	if (l->user || (l->groups && l->groups->n)) {
		auto_free const char **groups = l->groups ? spec_strs_vector(l->groups) : NULL;

		rc = user_resolve(i->root.root, l->user, groups, &i->user, e);
		if (rc < 0)
			return rc;
		p->uid = i->user.uid;
		p->gid = i->user.gid;
		p->gids = i->user.additional_gids.v;
		p->n_gids = i->user.additional_gids.n;
	} else if (want_home) {
		snprintf(number, sizeof(number), "%u", p->uid);
		if (user_resolve(i->root.root, number, NULL, &i->user, NULL) < 0)
			i->user.home = xstrdup("/");
	}
	p->env = process_env(&i->spec->process.env, i->user.home);
	return 0;
}

static int set_stdio(struct init *i, struct err *e)
{
	const struct spec_console_size *size = &i->spec->process.console_size;
	int fds[3];

	for (int k = 0; k < 3; k++)
		fds[k] = i->spec->process.terminal ? i->slave : i->a->launch->stdio[k];
	if (i->spec->process.terminal) {
		struct winsize ws = {
			.ws_row = size->height > 0 ? (unsigned short)size->height : 0,
			.ws_col = size->width > 0 ? (unsigned short)size->width : 0,
		};

		if (ws.ws_row && ws.ws_col)
			(void)ioctl(i->slave, TIOCSWINSZ, &ws);
		if (ioctl(i->slave, TIOCSCTTY, 0) < 0)
			return err_sys(e, "cannot set the controlling terminal");
	}
	for (int k = 0; k < 3; k++) {
		struct stat st;

		if (dup2(fds[k], k) < 0)
			return err_sys(e, "cannot set up the standard streams");
		/* Let a non-root user reopen /dev/stdout. */
		if (fstat(k, &st) == 0 && (S_ISFIFO(st.st_mode) || i->spec->process.terminal) &&
		    st.st_uid != i->process.uid)
			(void)!fchown(k, i->process.uid, (gid_t)-1);
	}
	return 0;
}

static int make_rootfs(struct init *i, struct err *e)
{
	int rc = 0;

	if (i->a->enters_empty)
		rc = rootfs_empty_enter(&i->root, i->a->launch->empty_mounts, e);
	if (rc == 0)
		rc = rootfs_open(&i->root, e);
	if (rc == 0)
		rc = make_cgroupns(i, e);
	if (rc == 0)
		rc = rootfs_mount(&i->root, e);
	if (rc == 0 && i->spec->process.terminal)
		rc = rootfs_console(&i->root, &i->console, &i->slave, e);
	if (rc < 0)
		return rc;
	return init_find_user(i, e);
}

/*
 * Enters the working directory and verifies that it is inside the root. Magic links in /proc are
 * not followed (CVE-2024-21626).
 */
static int enter_cwd(struct init *i, struct err *e)
{
	const char *cwd = i->spec->process.cwd;
	auto_close int fd = path_open(i->root.root, cwd, O_PATH | O_DIRECTORY, 0);
	char seen[2];

	if (fd < 0)
		return err_code(e, fd, "cannot enter the working directory %s", cwd);
	if (fchdir(fd) < 0)
		return err_sys(e, "cannot enter the working directory %s", cwd);
	if (syscall(SYS_getcwd, seen, sizeof(seen)) < 0 && errno == ERANGE)
		return 0;
	if (seen[0] != '/')
		return err_set(e, -EPERM, "the working directory %s is outside the root", cwd);
	return 0;
}

static struct hook_state init_hook_state(const struct init *i, const char *status)
{
	return (struct hook_state){.id = i->a->launch->id,
				   .bundle = i->a->launch->bundle,
				   .status = status,
				   .pid = getpid(),
				   .spec = i->spec,
				   .env = self_environment()};
}

/* startContainer hooks are programs inside the container and run in its root. */
static int run_start_hooks(struct init *i, struct err *e)
{
	struct hook_state s = init_hook_state(i, "created");

	s.dir = "/";
	s.env = i->process.env;
	return hooks_run(&i->spec->hooks.start_container, "startContainer", &s, e);
}

bool init_stops_mounted(const struct spec *s)
{
	return s->hooks.prestart.n || s->hooks.create_runtime.n || s->hooks.create_container.n;
}

/*
 * Once the mounts exist, waits for the parent to run the prestart and createRuntime hooks, and then
 * runs the createContainer hooks in the container's namespaces.
 */
static int stop_mounted(struct init *i, struct err *e)
{
	struct sync_message m = {.type = SYNC_MOUNTED};
	struct hook_state s;

	if (!init_stops_mounted(i->spec))
		return 0;
	if (sync_send(i->sync, &m, NULL, 0) < 0)
		return err_set(e, -EPIPE, "the runtime has exited");
	await_continue(i);
	s = init_hook_state(i, "creating");
	return hooks_run(&i->spec->hooks.create_container, "createContainer", &s, e);
}

/* Performs the setup that the init and exec processes share. */
static int setup_process(struct init *i, struct err *e)
{
	int rc = set_stdio(i, e);

	if (rc < 0)
		return rc;
	rc = process_set_limits(&i->process, e);
	if (rc < 0)
		return rc;
	rc = process_set_attrs(&i->process, e);
	if (rc < 0)
		return rc;
	rc = process_set_labels(&i->process, i->root.proc, e);
	if (rc < 0)
		return rc;
	rc = enter_cwd(i, e);
	if (rc < 0)
		return rc;
	return process_set_user(&i->process, e);
}

static int setup_namespaces(struct init *i, struct err *e)
{
	/* The keyring comes first, because users other than the host's root may own only 200. */
	int rc = make_keyring(i, e);

	if (rc == 0 && (i->a->unshared & CLONE_NEWUSER))
		rc = userns_become_root(e);
	if (rc == 0 && i->a->join)
		rc = namespaces_join(i->a->join, e);
	if (rc < 0)
		return rc;
	rc = make_timens(i, e);
	if (rc < 0)
		return rc;
	return init_net(i->a->launch, i->a->unshared & CLONE_NEWNET, &i->dns_udp, &i->dns_tcp, e);
}

static int init_setup(struct init *i, struct err *e)
{
	auto_close int dir = -1;
	int rc = setup_namespaces(i, e);

	if (rc < 0)
		return rc;
	rc = make_rootfs(i, e);
	if (rc < 0)
		return rc;
	rc = set_names(i, e);
	if (rc < 0)
		return rc;
	rc = stop_mounted(i, e);
	if (rc < 0)
		return rc;
	dir = path_make_dir(i->root.root, i->spec->process.cwd, 0);
	rc = rootfs_enter(&i->root, e);
	return rc < 0 ? rc : setup_process(i, e);
}

static int report_ready(struct init *i, struct err *e)
{
	struct sync_message m = {.type = SYNC_READY};
	int fds[3];
	size_t n = 0;

	if (i->console >= 0) {
		m.fds |= SYNC_FD_CONSOLE;
		fds[n++] = i->console;
	}
	if (i->dns_udp >= 0) {
		m.fds |= SYNC_FD_DNS_UDP;
		fds[n++] = i->dns_udp;
	}
	if (i->dns_tcp >= 0) {
		m.fds |= SYNC_FD_DNS_TCP;
		fds[n++] = i->dns_tcp;
	}
	if (sync_send(i->sync, &m, fds, n) < 0)
		return err_set(e, -EPIPE, "the runtime has exited");
	for (size_t k = 0; k < n; k++)
		close(fds[k]);
	return 0;
}

/* Clears the parent-death signal and acknowledges it. The parent must not exit before that. */
static void outlive_parent(struct init *i)
{
	struct sync_message m = {.type = SYNC_CONTINUE};

	await_continue(i);
	(void)prctl(PR_SET_PDEATHSIG, 0, 0, 0, 0);
	(void)sync_send(i->sync, &m, NULL, 0);
}

/*
 * Waits for SYNC_START, either from the parent or from a client of start_socket, which outlives the
 * parent.
 */
static void await_start(struct init *i)
{
	int listener = i->a->launch->start_socket;
	struct sync_message m;
	size_t n;

	for (;;) {
		if (listener > 0) {
			fd_close_at(&i->sync);
			i->sync = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
			if (i->sync < 0 && errno != EINTR && errno != ECONNABORTED)
				_exit(1);
		}
		if (i->sync >= 0 && sync_recv(i->sync, &m, NULL, 0, &n) > 0 && m.type == SYNC_START)
			return;
		if (listener <= 0)
			_exit(1);
	}
}

static int init_pass_listener(struct init *i, int listener, struct err *e)
{
	struct sync_message m = {.type = SYNC_LISTENER, .fds = SYNC_FD_LISTENER};

	if (listener < 0)
		return 0;
	if (sync_send(i->sync, &m, &listener, 1) < 0)
		return err_sys(e, "cannot send the seccomp listener to the runtime");
	close(listener);
	await_continue(i);
	return 0;
}

/*
 * Handles an execve() failure of a program that passed process_find(). The starter has already been
 * told that the container runs, or has exited, so print to the program's stderr as runc does.
 */
_Noreturn static void fail_as_program(const struct err *e)
{
	dprintf(STDERR_FILENO, "%s\n", err_text(e));
	_exit(1);
}

static int init_restrict(struct init *i, int *ret_listener, struct err *e)
{
	const struct launch *l = i->a->launch;

	if (syscall(SYS_close_range, 3 + l->preserve_fds, ~0U, CLOSE_RANGE_CLOEXEC) < 0)
		return err_sys(e, "cannot close descriptors");
	return process_restrict(&i->process, ret_listener, e);
}

/*
 * Reports SYNC_READY, waits for SYNC_START and executes the program. Two slow steps overlap that
 * wait: releasing the private procfs, which takes an RCU grace period, and loading the default
 * seccomp filter. Another filter might deny the system calls of the wait. A process that shares its
 * PID namespace keeps its capabilities meanwhile, which also keep the others from tracing it.
 */
_Noreturn static void init_finish(struct init *i)
{
	const struct launch *l = i->a->launch;
	bool restricts_early = l->seccomp_filter && l->start_socket <= 0 && !i->a->exec &&
			       (i->a->unshared & CLONE_NEWPID);
	struct err e = ERR_INIT;
	int exit_code = 0, listener = -1;
	int rc = report_ready(i, &e);

	if (rc < 0)
		init_fail(i, &e, 0);
	if (l->start_socket > 0)
		outlive_parent(i);
	fd_close_at(&i->root.proc);
	/* A change of the user may have made the process dumpable. */
	restricts_early = restricts_early && prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0;
	if (restricts_early)
		rc = init_restrict(i, &listener, &e);
	await_start(i);
	if (l->detached)
		(void)prctl(PR_SET_PDEATHSIG, 0, 0, 0, 0);
	if (!restricts_early)
		rc = init_restrict(i, &listener, &e);
	if (rc == 0)
		rc = init_pass_listener(i, listener, &e);
	if (rc == 0 && !i->a->exec)
		rc = run_start_hooks(i, &e);
	if (rc == 0 && !i->a->exec)
		rc = process_find_command(&i->process, i->spec, &exit_code, &e);
	if (rc == 0)
		process_exec(&i->process, &exit_code, &e);
	if (exit_code && l->start_socket > 0)
		fail_as_program(&e);
	init_fail(i, &e, exit_code ? exit_code : 126);
}

static void init_begin(struct init *i, const struct init_args *a, struct err *e)
{
	*i = (struct init){.a = a,
			   .spec = a->launch->spec,
			   .root = a->root ? *a->root : ROOTFS_INIT,
			   .console = -1,
			   .slave = -1,
			   .dns_udp = -1,
			   .dns_tcp = -1,
			   .sync = a->sync};
	if (a->launch->private_fd > 0)
		close(a->launch->private_fd);
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
	process_reset_signals();
	(void)setsid();
	(void)umask(0022); /* for directories created as mount targets */
	i->root.spec = i->spec;
	i->root.layers = a->launch->layers;
	i->root.cgroup = a->cgroup;
	i->root.own_cgroupns = a->new_cgroupns;
	i->root.own_userns = a->own_userns;
	i->root.no_pivot = a->launch->no_pivot;
	i->process.spec = &i->spec->process;
	i->process.filter = a->filter;
	i->process.filter_flags = a->filter_flags;
	i->process.personality = i->spec->linux_.personality.domain;
	if (cap_sets_parse(&i->spec->process.capabilities, &i->process.caps, e) < 0)
		init_fail(i, e, 0);
}

_Noreturn void init_run(const struct init_args *a)
{
	struct err e = ERR_INIT;
	int exit_code = 0;
	struct init i;
	int rc;

	/*
	 * Keep other processes in the container from inspecting this one or its descriptors. Skip
	 * this in a new user namespace: it has no other process yet, and the parent could not write
	 * the ID maps.
	 */
	if (!(a->unshared & CLONE_NEWUSER))
		(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	init_begin(&i, a, &e);
	rc = a->in_cgroup ? 0 : init_await_place(a, &e);
	if (rc == 0)
		rc = join_cgroup(a, &e);
	if (rc == 0 && (a->unshared & CLONE_NEWUSER))
		await_continue(&i);
	if (rc == 0)
		rc = init_setup(&i, &e);
	/* Fail at creation time if the program is missing, unless a hook could still provide it. */
	if (rc == 0 && a->launch->id && !i.spec->hooks.start_container.n && i.spec->process.args.n)
		rc = process_find(&i.process, &exit_code, &e);
	if (rc < 0)
		init_fail(&i, &e, exit_code);
	init_finish(&i);
}

/*
 * Joins all namespaces that the container does not share with us in one call. If its user namespace
 * does not own all of them, that fails, and the user namespace is joined last.
 */
static int join_container(struct init *i, struct err *e)
{
	int fd = i->a->exec->pidfd;
	int all = (int)i->a->unshared;

	if (all == 0 || setns(fd, all) == 0)
		return 0;
	if (errno != EPERM || !(all & CLONE_NEWUSER) || setns(fd, all & ~CLONE_NEWUSER) < 0 ||
	    setns(fd, CLONE_NEWUSER) < 0)
		return err_sys(e, "cannot join the container's namespaces");
	return 0;
}

/*
 * Opens the container's root if it shares our mount namespace, in which case setns() will not
 * change our root.
 */
static int open_shared_root(const struct init *i, int *ret, struct err *e)
{
	const struct exec *x = i->a->exec;
	char path[64];

	if (i->a->unshared & CLONE_NEWNS)
		return 0;
	snprintf(path, sizeof(path), "/proc/%d/root", (int)x->pid);
	*ret = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	/* Check afterwards that the init is still alive, in case its PID was reused. */
	if (*ret < 0 || syscall(SYS_pidfd_send_signal, x->pidfd, 0, NULL, 0) < 0)
		return err_sys(e, "cannot open the container's root");
	return 0;
}

/*
 * Untrusted code already runs in the container. The process must therefore be non-dumpable before
 * it joins (CVE-2016-9962), and uses a private procfs that the container cannot modify.
 */
static int setup_exec(struct init *i, struct err *e)
{
	auto_close int shared = -1;
	int rc = join_cgroup(i->a, e);

	if (i->a->unshared & CLONE_NEWUSER)
		process_raise_hard_limits(&i->spec->process);
	if (rc == 0)
		rc = process_set_affinity(i->spec->process.exec_affinity.final, e);
	if (rc == 0)
		rc = open_shared_root(i, &shared, e);
	if (rc == 0)
		rc = join_container(i, e);
	if (rc == 0 && shared >= 0 && (fchdir(shared) < 0 || chroot(".") < 0))
		rc = err_sys(e, "cannot enter the container's root");
	if (rc == 0 && (i->a->unshared & CLONE_NEWUSER))
		rc = userns_become_root(e);
	if (rc < 0)
		return rc;
	(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	i->root.root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (i->root.root < 0)
		return err_sys(e, "cannot open the container's root");
	rc = rootfs_open_proc(&i->root, e);
	if (rc == 0)
		rc = make_keyring(i, e);
	if (rc == 0 && i->spec->process.terminal)
		rc = rootfs_open_terminal(&i->root, &i->console, &i->slave, e);
	if (rc < 0)
		return rc;
	rc = init_find_user(i, e);
	if (rc < 0)
		return rc;
	return setup_process(i, e);
}

_Noreturn void init_exec(const struct init_args *a)
{
	struct err e = ERR_INIT;
	int exit_code = 0;
	struct init i;
	int rc;

	(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	init_begin(&i, a, &e);
	rc = setup_exec(&i, &e);
	if (rc == 0)
		rc = process_find(&i.process, &exit_code, &e);
	if (rc < 0)
		init_fail(&i, &e, exit_code);
	init_finish(&i);
}
