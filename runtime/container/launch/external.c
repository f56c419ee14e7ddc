/*
 * Calling an external OCI runtime, and adopting the process that it creates. See external.h.
 */
#include "runtime/container/launch/external.h"

#include <fcntl.h>
#include <jansson.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "runtime/container/launch/init.h"
#include "runtime/container/process/program.h"

/* Names in the working directory. */
#define EXTERNAL_LOG "runtime.log"
#define EXTERNAL_PID "runtime.pid"
#define EXTERNAL_CONSOLE "console.sock"

static const int no_stdio[3] = {-1, -1, -1};

/*
 * Adds an option whose value is a file in our working directory. The path is short enough for a
 * socket address, and stays valid when the runtime changes its own directory.
 */
static void external_file_option(struct spec_strs *args, const char *option, const char *name)
{
	auto_free char *path = xasprintf("/proc/%d/cwd/%s", (int)getpid(), name);

	spec_strs_add(args, option);
	spec_strs_add(args, path);
}

/* Begins a command line. The caller frees `ret` through external_call(). */
static void external_begin(const struct external *x, const char *verb, struct spec_strs *ret)
{
	auto_free char *state = xasprintf("%s/state", x->container);

	for (size_t i = 0; i < x->command.n; i++)
		spec_strs_add(ret, x->command.v[i]);
	spec_strs_add(ret, "--root");
	spec_strs_add(ret, state);
	external_file_option(ret, "--log", EXTERNAL_LOG);
	spec_strs_add(ret, "--log-format");
	spec_strs_add(ret, "json");
	spec_strs_add(ret, verb);
}

/* Reports the last message in the runtime's log, which has one JSON object per line. */
static int external_failure(const char *verb, int status, struct err *e)
{
	auto_buf log = BUF_INIT(LIMIT_SPEC_JSON);
	int rc = err_set(e, -ECANCELED, "OCI runtime %s failed with exit status %d", verb, status);

	(void)file_read_at(AT_FDCWD, EXTERNAL_LOG, &log);
	for (char *at = log.p; at;) {
		json_t *line = json_loads(strsep(&at, "\n"), 0, NULL);
		const char *text = json_string_value(json_object_get(line, "msg"));

		if (text)
			rc = err_set(e, -ECANCELED, "OCI runtime %s failed: %s", verb, text);
		json_decref(line);
	}
	return rc;
}

/* Appends the container's ID to `args`, runs the command and frees it. */
static int external_call(const struct external *x, const char *verb, struct spec_strs *args,
			 const int stdio[3], struct err *e)
{
	auto_free char **argv = xcalloc(args->n + 2, sizeof *argv);
	mode_t before = umask(0022); /* the container must be able to read its cgroup */
	int rc;

	memcpy(argv, args->v, args->n * sizeof *argv);
	argv[args->n] = strrchr(x->container, '/') + 1;
	(void)unlink(EXTERNAL_LOG);
	rc = program_run(argv, stdio, e);
	umask(before);
	spec_strs_done(args);
	return rc > 0 ? external_failure(verb, rc, e) : rc;
}

static int console_listen(struct err *e)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX, .sun_path = EXTERNAL_CONSOLE};
	auto_close int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0 || bind(fd, (struct sockaddr *)&a, sizeof(a)) < 0 || listen(fd, 1) < 0)
		return err_sys(e, "cannot listen on " EXTERNAL_CONSOLE);
	return TAKE_FD(fd);
}

/* Receives the terminal master, which the runtime has sent before it exited. */
static int console_receive(int listener, int *ret, struct err *e)
{
	auto_close int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	struct sync_message ignored;
	size_t n = 0;

	if (fd >= 0)
		(void)sync_recv(fd, &ignored, ret, 1, &n);
	return n == 1 ? 0 : err_set(e, -EPROTO, "the OCI runtime did not provide a terminal");
}

static int external_adopt(struct launched_container *c, struct err *e)
{
	auto_buf text = BUF_INIT(64);
	int pair[2];

	if (file_read_at(AT_FDCWD, EXTERNAL_PID, &text) == 0)
		c->pid = (pid_t)strtol(buf_text(&text), NULL, 10);
	if (c->pid <= 1) {
		c->pid = 0;
		return err_set(e, -EPROTO, "the OCI runtime did not report a process ID");
	}
	c->pidfd = (int)syscall(SYS_pidfd_open, c->pid, 0);
	if (c->pidfd < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot watch the process of the OCI runtime");
	/* To launch_result(), a closed socket means that the program was executed. */
	c->sync = pair[0];
	close(pair[1]);
	return 0;
}

/* Completes and runs a command that leaves a process behind. */
static int external_spawn(const struct external *x, const char *verb, struct spec_strs *args,
			  const struct launch *l, struct launched_container *c, struct err *e)
{
	bool terminal = l->spec->process.terminal;
	auto_close int listener = terminal ? console_listen(e) : -1;
	int rc;

	if (terminal && listener < 0) {
		spec_strs_done(args);
		return listener;
	}
	if (terminal)
		external_file_option(args, "--console-socket", EXTERNAL_CONSOLE);
	external_file_option(args, "--pid-file", EXTERNAL_PID);
	rc = external_call(x, verb, args, terminal ? no_stdio : l->stdio, e);
	if (rc == 0)
		rc = external_adopt(c, e);
	return rc == 0 && terminal ? console_receive(listener, &c->console, e) : rc;
}

/* Opens the container's network namespace and binds the DNS sockets in it. */
static int external_net_open(const struct launch *l, struct launched_container *c, struct err *e)
{
	auto_free char *path = xasprintf("/proc/%d/ns/net", (int)c->pid);
	auto_close int own = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	int rc;

	c->netns = open(path, O_RDONLY | O_CLOEXEC);
	if (own < 0 || c->netns < 0 || setns(c->netns, CLONE_NEWNET) < 0)
		return err_sys(e, "cannot enter the container's network namespace");
	rc = init_net(l, false, &c->dns_udp, &c->dns_tcp, e);
	if (setns(own, CLONE_NEWNET) < 0)
		return err_sys(e, "cannot leave the container's network namespace");
	return rc;
}

/* Runtimes report a program that cannot be executed only in their message, as dockerd assumes. */
static int external_exit_code(const struct err *e)
{
	return strstr(e->msg, "not found") || strcasestr(e->msg, "no such file") ? 127 : 126;
}

int external_create(const struct external *x, const struct launch *l, struct spec *spec,
		    struct launched_container *ret, int *ret_exit_code, struct err *e)
{
	auto_free char *bundle = xasprintf("%s/bundle", x->container);
	struct launched_container c = CONTAINER_INIT;
	struct spec_strs args = {0};
	int rc = external_bundle_write(x, l, spec, e);

	if (rc < 0)
		return rc;
	external_begin(x, "create", &args);
	spec_strs_add(&args, "--bundle");
	spec_strs_add(&args, bundle);
	rc = external_spawn(x, "create", &args, l, &c, e);
	if (rc == -ECANCELED && (strstr(e->msg, "exec: \"") || strstr(e->msg, "executable")))
		*ret_exit_code = external_exit_code(e);
	if (rc == 0)
		rc = cgroup_open(CGROUP_ROOT, spec->linux_.cgroups_path, &c.cgroup, e);
	c.has_cgroup = rc == 0;
	if (rc == 0 && spec_has_namespace(spec, "network"))
		rc = external_net_open(l, &c, e);
	if (rc < 0) {
		launch_abort(&c);
		if (rc != -ETIMEDOUT) /* the engine cleans up after a runtime that hangs */
			external_delete(x);
		return rc;
	}
	*ret = c;
	return 0;
}

int external_start(const struct external *x, struct err *e)
{
	struct spec_strs args = {0};

	external_begin(x, "start", &args);
	return external_call(x, "start", &args, no_stdio, e);
}

int external_exec(const struct external *x, const struct launch *l, struct spec *spec,
		  struct launched_container *ret, int *ret_exit_code, struct err *e)
{
	struct launched_container c = CONTAINER_INIT;
	struct spec_strs args = {0};
	int rc = external_process_write(x, l, spec, e);

	if (rc < 0)
		return rc;
	external_begin(x, "exec", &args);
	spec_strs_add(&args, "--detach");
	external_file_option(&args, "--process", "process.json");
	rc = external_spawn(x, "exec", &args, l, &c, e);
	if (rc < 0) {
		*ret_exit_code = external_exit_code(e);
		launch_abort(&c);
		return rc;
	}
	*ret = c;
	return 0;
}

void external_delete(const struct external *x)
{
	struct spec_strs args = {0};

	external_begin(x, "delete", &args);
	spec_strs_add(&args, "--force");
	(void)external_call(x, "delete", &args, no_stdio, NULL);
	(void)umount2("rootfs", MNT_DETACH);
}
