/*
 * Creating a container: the parent's side.
 *
 * The parent prepares the cgroup and the host's resources, clones the init and guides it through
 * its setup. See launch.h.
 */
#include "runtime/container/launch/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/spawn.h"
#include "runtime/container/launch/launch_internal.h"
#include "runtime/container/process/process.h"
#include "runtime/container/root/rootfs.h"
#include "runtime/container/seccomp/seccomp_filter.h"
#include "runtime/container/userns.h"

#define ABORT_MS 1000 /* time for killed processes to exit */

/* Temporary state while a container is being created. */
struct creation {
	const struct launch *l;
	struct namespaces ns;
	struct rootfs root;
	bool has_root; /* the parent has prepared `root` for the init */
	struct buf filter;
	unsigned int filter_flags;
};

int launch_filter(const struct launch *l, struct buf *ret, unsigned int *ret_flags, struct err *e)
{
	*ret_flags = 0;
	if (l->seccomp_filter)
		return seccomp_filter_load(l->seccomp_filter, ret, e);
	if (!l->spec->linux_.seccomp.default_action)
		return 0;
	return seccomp_spec_compile(&l->spec->linux_.seccomp, ret, ret_flags, e);
}

static void take_fds(struct launched_container *c, const struct sync_message *m, const int *fds,
		     size_t n)
{
	size_t i = 0;

	if ((m->fds & SYNC_FD_CONSOLE) && i < n)
		c->console = fds[i++];
	if ((m->fds & SYNC_FD_DNS_UDP) && i < n)
		c->dns_udp = fds[i++];
	if ((m->fds & SYNC_FD_DNS_TCP) && i < n)
		c->dns_tcp = fds[i++];
	if ((m->fds & SYNC_FD_PIDFD) && i < n)
		c->pidfd = fds[i++];
	while (i < n)
		close(fds[i++]);
}

/* If the init dies, the socket reports EOF. */
int launch_await(struct launched_container *c, uint32_t want, int *ret_exit_code, struct err *e)
{
	struct sync_message m;
	int fds[4];
	size_t n;
	int rc = sync_recv(c->sync, &m, fds, ARRAY_LEN(fds), &n);

	if (rc <= 0)
		return err_set(e, -ECHILD, "the container's init died during setup");
	if (m.type == SYNC_FAILED && ret_exit_code)
		*ret_exit_code = m.exit_code;
	if (m.type == SYNC_FAILED)
		return err_set(e, m.code < 0 ? m.code : -EINVAL, "%s", m.text);
	take_fds(c, &m, fds, n);
	return m.type == want
		       ? 0
		       : err_set(e, -EPROTO, "the container's init sent an unexpected message");
}

static int send_continue(struct launched_container *c, struct err *e)
{
	struct sync_message m = {.type = SYNC_CONTINUE};

	return sync_send(c->sync, &m, NULL, 0) < 0
		       ? err_set(e, -ESRCH, "the container's init died during setup")
		       : 0;
}

static int open_netns(struct launched_container *c, struct err *e)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/ns/net", (int)c->pid);
	c->netns = open(path, O_RDONLY | O_CLOEXEC);
	return c->netns < 0 ? err_sys(e, "cannot open the network namespace") : 0;
}

pid_t launch_pid_of(int pidfd)
{
	char path[64], text[512];
	auto_close int fd = -1;
	const char *p;
	ssize_t n;

	snprintf(path, sizeof(path), "/proc/self/fdinfo/%d", pidfd);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	n = fd < 0 ? -1 : read(fd, text, sizeof(text) - 1);
	if (n < 0)
		return -errno;
	text[n] = 0;
	p = strstr(text, "Pid:");
	return p ? (pid_t)MAX_OF(strtol(p + 4, NULL, 10), 0L) : 0;
}

/*
 * The child blocks until the bridge exits, so the bridge's message always reaches the parent first.
 */
pid_t bridge_clone(unsigned int flags, int *ret_pidfd)
{
	int end[2];
	char none;
	pid_t pid;

	if (pipe2(end, O_CLOEXEC) < 0)
		return -1;
	pid = launch_clone(flags | CLONE_PARENT, -1, 0, ret_pidfd);
	if (pid != 0)
		return pid;
	close(end[1]);
	while (read(end[0], &none, 1) < 0 && errno == EINTR)
		;
	close(end[0]);
	return 0;
}

_Noreturn void bridge_exit(int sync, int pidfd, const struct err *e)
{
	struct sync_message m = {.type = SYNC_BRIDGE, .fds = SYNC_FD_PIDFD};

	if (e->code)
		m = (struct sync_message){.type = SYNC_FAILED, .code = e->code};
	snprintf(m.text, sizeof(m.text), "%s", e->code ? err_text(e) : "");
	(void)sync_send(sync, &m, &pidfd, e->code ? 0 : 1);
	_exit(0);
}

/*
 * Runs the bridge process. A new namespace is owned by its creator's user namespace, and root in a
 * new user namespace cannot join the host's namespaces. So the bridge joins the existing namespaces
 * first, and then clones the init as its own sibling. It also joins a PID namespace, because a
 * rootless runtime could not leave that again, and would run its hooks there.
 */
_Noreturn static void launch_run_bridge(const struct creation *m, struct init_args *a)
{
	struct err e = ERR_INIT;
	int pidfd = -1;
	pid_t pid;
	int rc = init_await_place(a, &e);

	if (rc == 0 && a->cgroup && !a->cgroup->v2)
		rc = cgroup_join_self(a->cgroup, &e);
	a->in_cgroup = true;
	if (rc == 0)
		rc = namespaces_join(m->ns.join, &e);
	if (rc == 0 && m->ns.joins_user)
		rc = userns_become_root(&e);
	/* The other container could inspect the init before init_run() prevents that. */
	if (m->ns.joins_pid && !m->ns.user)
		(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	if (rc == 0) {
		pid = bridge_clone(a->unshared, &pidfd);
		if (pid == 0)
			init_run(a);
		if (pid < 0)
			err_sys(&e, "cannot create the container's namespaces");
	}
	bridge_exit(a->sync, pidfd, &e);
}

int bridge_await(struct launched_container *c, struct err *e)
{
	pid_t bridge = c->pid;
	int rc;

	close(TAKE_FD(c->pidfd));
	rc = launch_await(c, SYNC_BRIDGE, NULL, e);
	(void)spawn_wait(bridge, SPAWN_NO_TIMEOUT);
	c->pid = rc < 0 ? 0 : launch_pid_of(c->pidfd);
	if (c->pid < 0)
		return err_code(e, c->pid, "cannot read the PID of the container's init");
	if (rc == 0 && c->pid == 0)
		return err_set(e, -ESRCH, "the container's init died during setup");
	return rc;
}

/* Calls l->place on the waiting child. If that is the bridge, the init inherits its cgroup. */
static int launch_place(const struct launch *l, struct launched_container *c, struct err *e)
{
	int rc = l->place ? l->place(l->place_arg, c->pid, e) : 0;

	return rc == 0 && l->place ? send_continue(c, e) : rc;
}

/*
 * Clones the init with the root's path as its working directory, over which the root is attached.
 * Hooks expect it there, and the init reaches it even if its user namespace cannot traverse the
 * path. A root that is "/" or has no absolute path is attached over the current working directory.
 */
static int clone_at_root(const struct launch *l, unsigned int flags, int into, int *ret_pidfd,
			 struct err *e)
{
	const char *root = l->spec->root.path;
	auto_close int back = -1;
	pid_t pid;

	if (root && root[0] == '/' && root[strspn(root, "/")]) {
		back = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (back < 0 || chdir(root) < 0)
			return err_sys(e, "cannot enter the root %s", root);
	}
	pid = launch_clone(flags, into, SIGCHLD, ret_pidfd);
	if (pid < 0)
		err_sys(e, "cannot create the container's namespaces");
	if (pid != 0 && back >= 0 && fchdir(back) < 0)
		err_sys(e, "cannot return to the runtime's working directory");
	return pid;
}

/* Returns whether the init creates its mount namespace itself, with rootfs_empty_enter(). */
static bool init_enters_empty(const struct creation *m, bool own_userns)
{
	const struct launch *l = m->l;

	return l->empty_mounts > 0 && (m->ns.flags & CLONE_NEWNS) && !own_userns && !m->has_root &&
	       !l->no_pivot && !init_stops_mounted(l->spec);
}

static int start_init(const struct creation *m, struct launched_container *c, struct err *e)
{
	const struct namespaces *ns = &m->ns;
	bool bridge = ns->n && (ns->user || ns->joins_user || ns->joins_pid);
	int into =
		c->has_cgroup && c->cgroup.v2 && !m->l->place ? c->cgroup.dir[CGROUP_UNIFIED] : -1;
	struct init_args a = {
		.launch = m->l,
		.cgroup = c->has_cgroup ? &c->cgroup : NULL,
		.filter = &m->filter,
		.filter_flags = m->filter_flags,
		.join = bridge ? NULL : ns->join,
		.root = m->has_root ? &m->root : NULL,
		.unshared = ns->flags,
		.new_cgroupns = ns->cgroup,
		.own_userns = ns->user || ns->joins_user || userns_is_unprivileged(),
		.new_timens = ns->time,
	};
	int pair[2], rc;

	a.enters_empty = init_enters_empty(m, a.own_userns);
	if (a.enters_empty)
		a.unshared &= ~(unsigned int)CLONE_NEWNS;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket pair");
	c->sync = pair[0];
	a.sync = pair[1];
	c->pid = clone_at_root(m->l, bridge ? 0 : a.unshared, into, &c->pidfd, e);
	if (c->pid == 0) {
		close(pair[0]);
		if (bridge)
			launch_run_bridge(m, &a);
		init_run(&a);
	}
	close(pair[1]);
	if (c->pid < 0) {
		c->pid = 0;
		return -EINVAL;
	}
	rc = launch_place(m->l, c, e);
	return rc == 0 && bridge ? bridge_await(c, e) : rc;
}

int launch_set_oom_score(pid_t pid, const struct spec_process *p, struct err *e)
{
	char path[64], text[16];
	auto_close int fd = -1;
	int n;

	if (p->oom_score_adj == SPEC_UNSET)
		return 0;
	snprintf(path, sizeof(path), "/proc/%d/oom_score_adj", (int)pid);
	n = snprintf(text, sizeof(text), "%d", (int)p->oom_score_adj);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0 || write(fd, text, (size_t)n) != n)
		return err_sys(e, "cannot set process.oomScoreAdj to %s", text);
	return 0;
}

static int launch_open_sources(struct creation *m, struct err *e)
{
	const struct launch *l = m->l;

	if (!rootfs_needs_parent(l->spec))
		return 0;
	m->root.spec = l->spec;
	m->root.layers = l->layers;
	m->root.own_userns = spec_has_namespace(l->spec, "user") || userns_is_unprivileged();
	m->has_root = true;
	return rootfs_sources(&m->root, e);
}

static int launch_prepare(struct creation *m, struct launched_container *c, struct err *e)
{
	const struct launch *l = m->l;
	int rc;

	if (l->dns && !m->ns.network)
		return err_set(e, -EINVAL, "shim.json: dns needs a network namespace");
	if (m->ns.user || m->ns.joins_user)
		process_raise_hard_limits(&l->spec->process);
	rc = launch_filter(l, &m->filter, &m->filter_flags, e);
	return rc == 0 && l->spec->linux_.cgroups_path ? launch_create_cgroup(l, &m->ns, c, e) : rc;
}

static int launch_spawn_init(struct creation *m, struct launched_container *c, struct err *e)
{
	const struct spec_linux *linux_ = &m->l->spec->linux_;
	int rc = launch_prepare(m, c, e);

	if (rc == 0)
		rc = start_init(m, c, e);
	if (rc == 0)
		rc = launch_set_oom_score(c->pid, &m->l->spec->process, e);
	if (rc == 0 && m->ns.user) {
		rc = userns_write_maps(c->pid, &linux_->uid_maps, &linux_->gid_maps, e);
		if (rc == 0)
			rc = send_continue(c, e);
	}
	return rc;
}

int launch_begin(const struct launch *l, struct launched_container *ret, struct err *e)
{
	struct creation m = {.l = l, .root = ROOTFS_INIT, .filter = BUF_INIT(SECCOMP_BPF_MAX)};
	struct launched_container c = CONTAINER_INIT;
	int rc = launch_open_sources(&m, e);

	if (rc == 0)
		rc = namespaces_open(l->spec, &m.ns, e);
	if (rc == 0) {
		rc = launch_spawn_init(&m, &c, e);
		namespaces_done(&m.ns);
	}
	if (m.has_root)
		rootfs_done(&m.root);
	buf_done(&m.filter);
	if (rc < 0) {
		launch_abort(&c);
		return rc;
	}
	*ret = c;
	return 0;
}

/* Runs the hooks that execute on the host, once the container's mounts exist. */
static int run_hooks(const struct launch *l, struct launched_container *c, struct err *e)
{
	const struct spec_hooks *h = &l->spec->hooks;
	struct hook_state s = {.id = l->id,
			       .bundle = l->bundle,
			       .status = "creating",
			       .pid = c->pid,
			       .spec = l->spec};
	int rc = launch_await(c, SYNC_MOUNTED, NULL, e);

	if (rc < 0)
		return rc;
	rc = hooks_run(&h->prestart, "prestart", &s, e);
	if (rc < 0)
		return rc;
	rc = hooks_run(&h->create_runtime, "createRuntime", &s, e);
	if (rc < 0)
		return rc;
	return send_continue(c, e);
}

int launch_finish(const struct launch *l, struct launched_container *c, int *ret_exit_code,
		  struct err *e)
{
	int rc = init_stops_mounted(l->spec) ? run_hooks(l, c, e) : 0;

	if (rc == 0)
		rc = launch_await(c, SYNC_READY, ret_exit_code, e);
	if (rc == 0 && spec_has_namespace(l->spec, "network"))
		rc = open_netns(c, e);
	return rc;
}

int launch_create(const struct launch *l, struct launched_container *ret, int *ret_exit_code,
		  struct err *e)
{
	struct launched_container c;
	int rc = launch_begin(l, &c, e);

	if (rc < 0)
		return rc;
	rc = launch_finish(l, &c, ret_exit_code, e);
	if (rc < 0) {
		launch_abort(&c);
		return rc;
	}
	*ret = c;
	return 0;
}

int launch_detach(struct launched_container *c, struct err *e)
{
	int rc = send_continue(c, e);

	return rc < 0 ? rc : launch_await(c, SYNC_CONTINUE, NULL, e);
}

int launch_start(struct launched_container *c, struct err *e)
{
	struct sync_message m = {.type = SYNC_START};

	if (c->sync < 0)
		return err_set(e, -EALREADY, "the container has already been started");
	if (sync_send(c->sync, &m, NULL, 0) < 0)
		return err_set(e, -ESRCH, "the container's init has exited");
	return 0;
}

/* Sends the seccomp listener to the socket that config.json names, then lets the init continue. */
static int launch_pass_listener(struct launched_container *c, const struct hook_state *state,
				int fd, struct err *e)
{
	auto_close int listener = fd;
	int rc;

	if (!state || listener < 0)
		return err_set(e, -ENOSYS, "seccomp: no listener is available for SCMP_ACT_NOTIFY");
	rc = seccomp_listener_send(state, listener, e);
	return rc < 0 ? rc : send_continue(c, e);
}

int launch_result(struct launched_container *c, const struct hook_state *state, int *ret_exit_code,
		  struct err *e)
{
	struct sync_message m;
	int fds[1] = {-1};
	size_t n = 0;
	int rc = sync_recv(c->sync, &m, fds, 1, &n);

	*ret_exit_code = 0;
	if (rc > 0 && m.type == SYNC_LISTENER) {
		rc = launch_pass_listener(c, state, n ? fds[0] : -1, e);
		if (rc == 0)
			rc = sync_recv(c->sync, &m, NULL, 0, &n);
		if (rc < 0)
			*ret_exit_code = 126;
	}
	close(TAKE_FD(c->sync));
	/* EOF means success: execve() closed the other end. */
	if (rc <= 0)
		return *ret_exit_code ? rc : 0;
	*ret_exit_code = m.exit_code;
	return err_set(e, m.code < 0 ? m.code : -EINVAL, "%s", m.text);
}

void launch_abort(struct launched_container *c)
{
	if (c->pid > 0) {
		(void)kill(c->pid, SIGKILL);
		(void)spawn_wait(c->pid, SPAWN_NO_TIMEOUT);
	}
	if (c->has_cgroup) {
		(void)cgroup_kill(&c->cgroup, SIGKILL, NULL);
		(void)cgroup_wait_empty(&c->cgroup, ABORT_MS);
		(void)cgroup_remove(&c->cgroup, NULL);
	}
	container_close(c);
}

void container_close(struct launched_container *c)
{
	if (c->has_cgroup)
		cgroup_done(&c->cgroup);
	fd_close_at(&c->pidfd);
	fd_close_at(&c->sync);
	fd_close_at(&c->netns);
	fd_close_at(&c->dns_udp);
	fd_close_at(&c->dns_tcp);
	fd_close_at(&c->console);
	*c = CONTAINER_INIT;
}
