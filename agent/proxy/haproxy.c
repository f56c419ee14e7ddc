/*
 * Starting, adopting and stopping HAProxy processes.
 *
 * Each process has a PID file in processes/, which is also its standard input and is locked through
 * that descriptor. A locked file therefore names a live process, even if PIDs have been reused.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <utlist.h>

#include "agent/proxy/access_log.h"
#include "agent/proxy/proxy_impl.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/spawn.h"
#include "runtime/container/jail/jail.h"
#include "runtime/container/shim/shim_unit.h"

#define UNPOLL_MS 1000       /* it takes about one */
#define FDS_PER_CONNECTION 3 /* the client's, the server's, and a reserve for idle ones */
#define JAILED_PROGRAM "/libexec/haproxy" /* a release's launcher looks for ../lib/haproxy */

/* ---- Processes ---- */

static void haproxy_free(struct haproxy *h)
{
	fd_watch_free(h->exit);
	engine_release(h->engine);
	free(h->pid_file);
	free(h);
}

static void haproxy_on_exit(void *arg)
{
	struct haproxy *h = arg;
	auto_free char *how = NULL;
	siginfo_t info = {0};

	(void)waitid(P_PIDFD, (id_t)h->exit->fd, &info, WEXITED | WNOHANG);
	if (h->hung)
		how = xstrdup("did not respond and was killed");
	else if (!info.si_pid) /* it is not our child */
		how = xstrdup("exited");
	else
		how = xasprintf("%s %d",
				info.si_code == CLD_EXITED ? "exited with status"
							   : "was killed by signal",
				info.si_status);
	if (h->proxy) {
		DL_DELETE(h->proxy->processes, h);
		(void)unlinkat(h->proxy->dir, h->pid_file, 0);
		proxy_on_exit(h->proxy, h, how);
	}
	haproxy_free(h);
}

/* Takes ownership of `pidfd`. Returns NULL if it cannot be polled. */
static struct haproxy *haproxy_add(struct proxy *p, pid_t pid, int pidfd, const char *pid_file)
{
	struct haproxy *h = xcalloc(1, sizeof *h);

	h->exit = fd_watch_new(p->engine->config.loop, pidfd, haproxy_on_exit, h);
	if (!h->exit) {
		free(h);
		return NULL;
	}
	h->engine = p->engine;
	h->proxy = p;
	h->pid = pid;
	h->pid_file = xstrdup(pid_file);
	engine_hold(p->engine);
	DL_APPEND(p->processes, h);
	return h;
}

/*
 * Without a master process, HAProxy closes its listeners and expects that to end their polling. But
 * the sockets live on, so every new connection would wake it, and a waiting one would make it spin.
 */
static void haproxy_unpoll(const struct haproxy *h)
{
	const struct proxy_listener *listeners = h->proxy->listeners;
	auto_free char *pid = xasprintf("%d", h->pid);
	const struct spawn s = {
		.argv = (const char *[]){"shoal-shim", JAIL_UNPOLL_OPTION, pid, NULL},
		.program_fd = &h->engine->shim_binary,
		.stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL},
		.extra = {listeners[LISTENER_HTTP].fd, listeners[LISTENER_HTTPS].fd},
		.n_extra = LISTENERS};
	pid_t child = listeners[LISTENER_HTTP].port ? spawn_start(&s, NULL) : 0;

	if (child > 0)
		spawn_reap(child, UNPOLL_MS);
}

void haproxy_retire(struct haproxy *h)
{
	if (h->retired)
		return;
	(void)syscall(SYS_pidfd_send_signal, h->exit->fd, SIGUSR1, NULL, 0);
	haproxy_unpoll(h);
	h->retired = true;
}

void haproxy_kill(struct haproxy *h)
{
	(void)syscall(SYS_pidfd_send_signal, h->exit->fd, SIGKILL, NULL, 0);
	h->retired = h->killed = true;
}

void haproxy_release(struct haproxy *h)
{
	DL_DELETE(h->proxy->processes, h);
	h->proxy = NULL;
	if (!h->killed)
		haproxy_free(h);
}

static void haproxy_adopt(struct proxy *p, const char *path)
{
	auto_close int fd = openat(p->dir, path, O_RDONLY | O_CLOEXEC), pidfd = -1;
	auto_buf text = BUF_INIT(32);
	struct haproxy *h;
	pid_t pid = 0;

	if (fd >= 0 && file_read_fd(fd, &text) == 0)
		pid = (pid_t)strtol(buf_text(&text), NULL, 10);
	pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
	if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0) {
		(void)unlinkat(p->dir, path, 0);
		return;
	}
	h = haproxy_add(p, pid, TAKE_FD(pidfd), path);
	/* If it has listeners that we cannot copy, it must release their ports. */
	if (h && !proxy_listeners_adopt(p, h->exit->fd))
		haproxy_retire(h);
}

bool haproxy_adopt_all(struct proxy *p)
{
	CLEANUP(strs_done) struct strs names = {0};

	(void)proxy_dir_list(p, "processes", &names);
	STRS_EACH (name, &names)
		haproxy_adopt(p, name);
	return names.n > 0;
}

/* ---- The configuration ---- */

uint64_t haproxy_host_memory(void)
{
	uint64_t memory = uv_get_total_memory(), allowed = uv_get_constrained_memory();

	return allowed ? MIN_OF(allowed, memory) : memory;
}

static uint64_t haproxy_connections_max(void)
{
	uint64_t n = haproxy_host_memory() / LIMIT_PROXY_CONNECTION_BYTES;
	struct rlimit files = {0};

	(void)getrlimit(RLIMIT_NOFILE, &files);
	n = MIN_OF(n, files.rlim_max / FDS_PER_CONNECTION);
	return MIN_OF(n, (uint64_t)LIMIT_PROXY_CONNECTIONS);
}

static int haproxy_file_write(void *arg, const char *name, const void *data, size_t len,
			      struct err *e)
{
	auto_free char *path = xasprintf("config/%s", name);

	return proxy_file_write(arg, path, data, len, e);
}

static int haproxy_configure(struct proxy *p, struct err *e)
{
	uint64_t connections = haproxy_connections_max();
	auto_free char *global = xasprintf(
		"\tstats socket fd@5 level admin\n"
		"\tlog stderr format short daemon info\n"
		"\tno strict-limits\n"
		"\tmaxconn %" PRIu64 "\n"
		"\tnbthread %u\n",
		connections, MIN_OF(uv_available_parallelism(), (unsigned)LIMIT_PROXY_THREADS));
	const struct proxy_layout layout = {.global = global,
					    .defaults = proxy_log_defaults,
					    .http_bind = "fd@3",
					    .https_bind = "fd@4",
					    .http_port = p->listeners[LISTENER_HTTP].port,
					    .https_port = p->listeners[LISTENER_HTTPS].port,
					    .connections = (uint32_t)connections,
					    .front = p->front,
					    .socket_dir = "/sockets",
					    .ui_socket = "/" PROXY_UI_SOCKET};
	int rc = proxy_front_check(&p->front, e);

	if (rc == 0)
		rc = proxy_dir_reset(p, "config", e);
	if (rc < 0)
		return rc;
	p->usage.connections_max = connections;
	return proxy_config_render(p->config, &layout, haproxy_file_write, p, e);
}

/* ---- Starting ---- */

static void jail_mount_add(struct strs *argv, const char *mode, const char *dir, const char *path)
{
	strs_add(argv, mode);
	*LIST_ADD(argv) = xasprintf("%s%s", dir, path);
	strs_add(argv, path);
}

/* Adds the mounts of the release's HAProxy and libraries, or else of the host's. */
static int haproxy_program_add(struct strs *argv, struct err *e)
{
	static const char *const libraries[] = {"/lib",       "/lib64",         "/usr/lib",
						"/usr/lib64", "/usr/local/lib", "/etc/ld.so.cache"};
	auto_free char *tree = spawn_sibling("../lib/proxy");
	auto_free char *bundled = xasprintf("%s" JAILED_PROGRAM, tree);
	auto_free char *program = spawn_find(bundled);

	if (program) {
		jail_mount_add(argv, "ro", tree, "/lib");
	} else {
		program = spawn_find("haproxy");
		for (size_t i = 0; i < ARRAY_LEN(libraries); i++)
			jail_mount_add(argv, "ro", "", libraries[i]);
	}
	if (!program)
		return err_set(
			e, -ENOPKG,
			"cannot find the program haproxy; install HAProxy 2.6 or later, or a "
			"release of Shoal, which includes it");
	strs_add(argv, "ro");
	strs_add(argv, program);
	strs_add(argv, JAILED_PROGRAM);
	return 0;
}

static int haproxy_arguments(const struct proxy *p, const char *pid_file, struct strs *argv,
			     struct err *e)
{
	static const char *const command[] = {
		"--", "/config", JAILED_PROGRAM, "-db", "-f", PROXY_CONFIG_FILE, NULL};
	int rc;

	strs_add(argv, "shoal-shim");
	strs_add(argv, JAIL_OPTION);
	*LIST_ADD(argv) = xasprintf("%s/%s", p->path, pid_file);
	rc = haproxy_program_add(argv, e);
	jail_mount_add(argv, "ro", "", "/dev/null");
	jail_mount_add(argv, "ro", p->path, "/config");
	jail_mount_add(argv, "ro", p->path, "/daemon");
	jail_mount_add(argv, "rw", p->path, "/sockets");
	for (size_t i = 0; i < ARRAY_LEN(command); i++)
		*LIST_ADD(argv) = xstrdup(command[i]);
	return rc;
}

static int haproxy_spawn(struct proxy *p, const struct strs *argv, const char *pid_file)
{
	auto_close int lock = openat(p->dir, pid_file, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
	/* As one of the FIFO's readers, HAProxy can also write to it while no daemon runs. */
	auto_close int log = openat(p->dir, PROXY_LOG, O_RDWR | O_NONBLOCK | O_CLOEXEC);
	auto_close int requests =
		openat(p->dir, PROXY_ACCESS_FIFO, O_RDWR | O_NONBLOCK | O_CLOEXEC);
	auto_close int admin =
		lock < 0 || log < 0 || requests < 0 || flock(lock, LOCK_EX | LOCK_NB) < 0
			? -errno
			: proxy_unix_listen(p, PROXY_STARTING_SOCKET);
	const struct spawn s = {
		.argv = (const char *const *)argv->v,
		.envp = (const char *[]){"LC_ALL=C", shim_unit_env(), NULL},
		.program_fd = &p->engine->shim_binary,
		.stdio = {lock, requests, log},
		.extra = {p->listeners[LISTENER_HTTP].fd, p->listeners[LISTENER_HTTPS].fd, admin},
		.n_extra = 3};
	int pidfd = -1;
	pid_t pid = admin < 0 ? admin : spawn_start(&s, &pidfd);

	if (pid < 0)
		return pid;
	p->starting = haproxy_add(p, pid, pidfd, pid_file);
	if (!p->starting)
		spawn_reap(pid, 0);
	return p->starting ? 0 : -ENOMEM;
}

int haproxy_start(struct proxy *p, struct err *e)
{
	auto_free char *pid_file = xasprintf("processes/%020" PRId64, clock_mono_ns());
	CLEANUP(strs_done) struct strs argv = {0};
	int rc;

	if (haproxy_arguments(p, pid_file, &argv, e) < 0 || proxy_log_open(p, e) < 0 ||
	    access_log_open(p, e) < 0 || proxy_ui_listen(p, e) < 0 || haproxy_configure(p, e) < 0)
		return e->code;
	proxy_log_read(p);
	str_set(&p->alert, NULL);
	rc = haproxy_spawn(p, &argv, pid_file);
	if (rc == 0)
		return 0;
	(void)unlinkat(p->dir, pid_file, 0);
	return err_code(e, rc, "cannot start HAProxy");
}
