/*
 * Shim startup.
 *
 * The shim daemonises, reads config.json and shim.json, creates the container, reports to the
 * process that spawned it, and enters shim_loop().
 */
#include "runtime/container/shim/shim.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/launch/self.h"
#include "runtime/container/relay/relay.h"
#include "runtime/container/shim/shim_launch.h"
#include "runtime/container/shim/shim_spare.h"
#include "runtime/container/shim/shim_unit.h"

#define BACKLOG 64

struct documents {
	struct spec spec;
	struct shim_config config;
};

/* Descriptors passed by the spawner; -1 if absent. */
struct passed {
	int channel, lock, target;
};

/* Closes all descriptors except stdio and those in `p`, which become close-on-exec. */
static void close_others(const struct passed *p)
{
	const int keep[] = {p->channel, p->lock, p->target};
	int from = 3;

	for (;;) {
		int next = INT_MAX;

		for (size_t i = 0; i < ARRAY_LEN(keep); i++)
			if (keep[i] >= from)
				next = MIN_OF(next, keep[i]);
		if (next > from)
			syscall(SYS_close_range, from,
				next == INT_MAX ? ~0U : (unsigned int)next - 1, 0);
		if (next == INT_MAX)
			return;
		(void)fcntl(next, F_SETFD, FD_CLOEXEC);
		from = next + 1;
	}
}

static int become_daemon(const struct passed *p, struct err *e)
{
	auto_close int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	pid_t pid;

	if (null < 0)
		return err_sys(e, "cannot open /dev/null");
	pid = shim_unit_fork();
	if (pid < 0)
		return err_sys(e, "cannot fork");
	if (pid > 0)
		_exit(0);
	(void)setsid();
	for (int i = 0; i < 3; i++)
		if (dup2(null, i) < 0)
			return err_sys(e, "cannot redirect stdio to /dev/null");
	TAKE_FD(null);
	close_others(p);
	umask(077);
	return 0;
}

/* Returns the entry that has the same name as `variable`, or NULL. */
static char **env_entry_find(const struct spec_strs *env, const char *variable)
{
	size_t n = strcspn(variable, "=");

	for (size_t i = 0; i < env->n; i++)
		if (strcspn(env->v[i], "=") == n && strncmp(env->v[i], variable, n) == 0)
			return &env->v[i];
	return NULL;
}

static int read_env_file(const struct shim_config *c, struct spec_strs *env, struct err *e)
{
	auto_buf text = BUF_SECRET(LIMIT_SPEC_JSON);
	int rc = file_read_at(AT_FDCWD, c->env_file, &text);

	if (rc < 0)
		return err_code(e, rc, "cannot read %s", c->env_file);
	for (size_t at = 0; at < text.len; at += strlen(text.p + at) + 1) {
		char **old = env_entry_find(env, text.p + at);

		if (env_entry_find(&c->env_overrides, text.p + at))
			continue;
		if (old)
			str_set(old, text.p + at);
		else
			spec_strs_add(env, text.p + at);
	}
	return 0;
}

static int read_documents(int dir, struct documents *d, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	int rc = file_read_at(dir, "config.json", &text);

	if (rc < 0)
		return err_code(e, rc, "cannot read config.json");
	rc = spec_parse(buf_text(&text), text.len, SPEC_STRICT, &d->spec, e);
	if (rc < 0)
		return rc;
	buf_reset(&text);
	rc = file_read_at(dir, "shim.json", &text);
	if (rc == -ENOENT)
		rc = buf_adds(&text, "{}");
	if (rc < 0)
		return err_code(e, rc, "cannot read shim.json");
	rc = shim_config_parse(buf_text(&text), text.len, &d->config, e);
	if (rc < 0 || !d->config.env_file)
		return rc;
	return read_env_file(&d->config, &d->spec.process.env, e);
}

static int open_signals(struct shim *s, struct err *e)
{
	struct sigaction ignore = {.sa_handler = SIG_IGN}, dfl = {.sa_handler = SIG_DFL};
	static const int ignored[] = {SIGPIPE, SIGHUP, SIGINT, SIGUSR1, SIGUSR2};
	sigset_t set;

	/*
	 * Only two signals stop the shim. SIGTERM (host shutdown) stops the container gracefully
	 * first; see shutdown_begin(). SIGKILL kills the container along with the shim.
	 */
	for (size_t i = 0; i < ARRAY_LEN(ignored); i++)
		(void)sigaction(ignored[i], &ignore, NULL);
	/* If SIGCHLD were ignored, the container's exit status would be lost. */
	(void)sigaction(SIGCHLD, &dfl, NULL);
	sigemptyset(&set);
	sigaddset(&set, SIGCHLD);
	sigaddset(&set, SIGTERM);
	if (sigprocmask(SIG_SETMASK, &set, NULL) < 0)
		return err_sys(e, "cannot block signals");
	s->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return s->signals < 0 ? err_sys(e, "cannot create a signalfd") : 0;
}

/* Binds a relative path, because the absolute one may be too long for a socket address. */
static int open_socket(struct shim *s, struct err *e)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX, .sun_path = "shim.sock"};

	(void)unlinkat(s->dir, "shim.sock", 0);
	s->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (s->listener < 0 || bind(s->listener, (struct sockaddr *)&a, sizeof(a)) < 0 ||
	    listen(s->listener, BACKLOG) < 0)
		return err_sys(e, "cannot listen on shim.sock");
	return 0;
}

static int shim_write_pid(struct shim *s, struct err *e)
{
	auto_close int fd =
		openat(s->dir, "shim.pid", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	char text[16];
	int n = snprintf(text, sizeof(text), "%d\n", (int)getpid());

	if (fd < 0 || file_write_fd(fd, text, (size_t)n) < 0)
		return err_sys(e, "cannot write shim.pid");
	return 0;
}

/*
 * Creates an exec process. The cgroup belongs to the container's shim, so we never kill or remove
 * it.
 */
static int create_exec(struct shim *s, const struct launch *l, int *ret_exit_code, struct err *e)
{
	const char *path = l->spec->linux_.cgroups_path;
	struct exec x = {
		.launch = l, .pid = launch_pid_of(s->target), .pidfd = s->target, .cgroup = NULL};
	struct cgroup group;
	int rc = 0;

	if (x.pid < 0)
		return err_code(e, x.pid, "cannot read the PID of the container's init");
	if (x.pid == 0)
		return err_set(e, -ESRCH, "the container has stopped");
	if (path)
		rc = cgroup_open(CGROUP_ROOT, path, &group, e);
	if (rc < 0)
		return rc;
	x.cgroup = path ? &group : NULL;
	rc = launch_exec(&x, &s->container, ret_exit_code, e);
	if (path)
		cgroup_done(&group);
	return rc;
}

static int shim_create(struct shim *s, struct documents *d, int *ret_exit_code, struct err *e)
{
	const struct shim_config *c = &d->config;
	struct launch l = {.spec = &d->spec,
			   .layers = &c->overlay,
			   .user = c->user,
			   .groups = &c->group_add,
			   .seccomp_filter = c->seccomp_filter,
			   .dns = c->dns.port != SPEC_UNSET,
			   .dns_port = (uint16_t)MAX_OF(c->dns.port, 0),
			   .private_fd = MAX_OF(s->channel, 0),
			   .empty_mounts = MAX_OF(s->empty_mounts, 0),
			   /* systemd would signal a container that stayed in the unit. */
			   .cgroup_everywhere = shim_unit_is_entered(),
			   .stdio = {-1, -1, -1}};
	int rc = logging_open(s, &c->log, e);

	if (rc == 0)
		rc = stdio_open(s, &d->spec, c->open_stdin, l.stdio, e);
	if (rc == 0 && s->target < 0)
		rc = shim_launch_create(s, &l, &d->spec, &d->config.runtime, ret_exit_code, e);
	else if (rc == 0 && c->runtime.command.n)
		rc = shim_launch_external_exec(s, &l, &d->spec, &c->runtime, ret_exit_code, e);
	else if (rc == 0)
		rc = create_exec(s, &l, ret_exit_code, e);
	for (int i = 0; i < 3; i++)
		fd_close_at(&l.stdio[i]);
	fd_close_at(&s->empty_mounts);
	if (rc < 0)
		return rc;
	s->stdin_once = c->stdin_once;
	s->die_with_spawner = c->die_with_spawner;
	s->stop_signal = c->stop_signal == SPEC_UNSET ? SIGTERM : (int)c->stop_signal;
	s->grace_ms =
		(uint64_t)(c->stop_timeout == SPEC_UNSET ? SHIM_GRACE_S : c->stop_timeout) * 1000;
	stdio_take_console(s);
	s->state.version = SHIM_PROTO_VERSION;
	s->state.phase = SHIM_CREATED;
	s->state.pid = (uint32_t)s->container.pid;
	s->state.shim_pid = (uint32_t)getpid();
	return 0;
}

static int shim_relay_start(struct shim *s, int64_t port, struct err *e)
{
	const struct launched_container *c = &s->container;
	const struct relay_place place = {.netns = c->netns,
					  .pidfd = c->pidfd,
					  .cgroup = c->has_cgroup ? &c->cgroup : NULL,
					  .port = (uint16_t)port};

	return port == SPEC_UNSET ? 0 : relay_start(&place, &s->relay, e);
}

static int shim_setup(struct shim *s, const char *dir, int *ret_exit_code, struct err *e)
{
	struct documents d;
	int rc;

	spec_init(&d.spec);
	shim_config_init(&d.config);
	/* If the daemon has stopped waiting, the path may name a later start's directory. */
	s->dir = s->lock >= 0 ? openat(s->lock, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
			      : open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (s->dir < 0 || fchdir(s->dir) < 0)
		return err_sys(e, "cannot enter the runtime directory %s", dir);
	/* Write the PID first, so that a shim that hangs can be found and killed. */
	rc = shim_write_pid(s, e);
	(void)unlinkat(s->dir, "exit.json", 0);
	if (rc == 0)
		rc = read_documents(s->dir, &d, e);
	if (rc == 0) {
		s->keep = TAKE_PTR(d.config.keep);
		exit_file_remove(s);
		rc = open_signals(s, e);
	}
	if (rc == 0)
		rc = shim_create(s, &d, ret_exit_code, e);
	/* The process has its own copy of secret variables now, and the relay must not get one. */
	for (size_t i = 0; d.config.env_file && i < d.spec.process.env.n; i++)
		explicit_bzero(d.spec.process.env.v[i], strlen(d.spec.process.env.v[i]));
	if (rc == 0) {
		rc = shim_relay_start(s, d.config.relay_port, e);
		if (rc == 0)
			rc = logging_start_helpers(s, &d.config.log, e);
		if (rc == 0)
			rc = open_socket(s, e);
		if (rc < 0) {
			launch_abort(&s->container);
			shim_launch_ended(s);
		}
	}
	if (rc < 0)
		(void)unlinkat(s->dir, "shim.pid", 0);
	shim_config_done(&d.config);
	spec_done(&d.spec);
	return rc;
}

static void shim_init(struct shim *s)
{
	*s = (struct shim){
		.dir = -1, .lock = -1, .target = -1, .listener = -1, .signals = -1, .in = -1};
	s->container = CONTAINER_INIT;
	s->out[0].fd = s->out[1].fd = -1;
	s->out[0].frame = SHIM_STDOUT;
	s->out[0].stream = SHIM_STREAM_STDOUT;
	s->out[1].frame = SHIM_STDERR;
	s->out[1].stream = SHIM_STREAM_STDERR;
	s->out[1].log.is_stderr = true;
	s->log.file.fd = s->log_helper = s->empty_mounts = -1;
}

/* Reports a failed creation on the spawner's channel, or on stderr if there is none. */
static int report_failure(int channel, int exit_code, const struct err *e)
{
	struct shim_error se = {.code = (uint32_t)-e->code, .exit_code = (uint32_t)exit_code};
	auto_buf b = BUF_INIT(LIMIT_SHIM_FRAME);

	snprintf(se.text, sizeof(se.text), "%s", err_text(e));
	if (channel >= 0 && shim_put_error(&b, 0, &se) == 0)
		(void)file_write_fd(channel, b.p, b.len);
	else
		dprintf(STDERR_FILENO, "shoal-shim: %s\n", err_text(e));
	return 1;
}

/* Passes the container's descriptors to the spawner. Destroys the container if it cannot. */
static int send_ready(struct shim *s, int channel, struct err *e)
{
	int rc;

	(void)fcntl(channel, F_SETFL, O_NONBLOCK);
	s->spawner = peer_add(s, channel);
	s->spawner->subscribed = true;
	rc = peer_put_fds(s, s->spawner, SHIM_READY, 0);
	if (rc < 0) {
		launch_abort(&s->container);
		shim_launch_ended(s);
		(void)unlinkat(s->dir, "shim.pid", 0);
		return err_code(e, rc, "cannot pass the container's descriptors to the daemon");
	}
	peer_flush(s->spawner);
	return 0;
}

static bool args_name_spare(int argc, char **argv)
{
	return argc == 3 && strncmp(argv[1], SHIM_SPARE_OPTION, strlen(SHIM_SPARE_OPTION)) == 0;
}

/*
 * Runs the spare. Returns true in each shim that it has forked, and false if it must exit. `env` is
 * the environment with which it was executed.
 */
static bool spare_run(struct shim *s, char **argv, char **env)
{
	struct shim_assignment a;
	struct err e = ERR_INIT;
	int rc = shim_spare_serve(s->channel, argv[1], &a, &e);

	if (rc == SHIM_SPARE_FORKED) {
		s->channel = a.channel;
		s->lock = a.lock;
		s->empty_mounts = a.empty_mounts;
		return true;
	}
	if (rc < 0) {
		(void)report_failure(a.channel, 0, &e);
		(void)signal(SIGCHLD, SIG_DFL);
	}
	/* Other assignments may be waiting in the socket. */
	if (rc != SHIM_SPARE_CLOSED && fcntl(s->channel, F_SETFD, 0) == 0)
		self_execute(argv, env);
	return false;
}

static int read_args(int argc, char **argv, struct passed *p)
{
	int *to[] = {&p->channel, &p->lock, &p->target};

	*p = (struct passed){-1, -1, -1};
	if (argc < 2 || argc > 2 + (int)ARRAY_LEN(to) ||
	    (argv[1][0] != '/' && !args_name_spare(argc, argv)))
		return -EINVAL;
	for (int i = 2; i < argc; i++) {
		*to[i - 2] = (int)strtol(argv[i], NULL, 10);
		if (*to[i - 2] < 3)
			return -EINVAL;
	}
	return 0;
}

int shim_main(int argc, char **argv)
{
	static struct shim s;
	struct err e = ERR_INIT;
	/* The daemon passes at most two variables, and become_daemon() removes one. */
	char *env[] = {environ[0], environ[0] ? environ[1] : NULL, NULL};
	bool is_spare = args_name_spare(argc, argv);
	struct passed passed;
	int exit_code = 0;

	if (read_args(argc, argv, &passed) < 0) {
		dprintf(STDERR_FILENO, "usage: shoal-shim RUNTIME-DIRECTORY [FD [LOCK [PIDFD]]]\n");
		return 2;
	}
	self_files_restore();
	shim_init(&s);
	self_args_record(argv);
	s.target = passed.target;
	s.lock = passed.lock;
	s.channel = passed.channel;
	if (self_protect(argv, &e) < 0 || become_daemon(&passed, &e) < 0)
		return is_spare ? 1 : report_failure(s.channel, 0, &e);
	if (is_spare && !spare_run(&s, argv, env))
		return 0;
	(void)prctl(PR_SET_NAME, "shoal-shim", 0, 0, 0);
	if (prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) < 0)
		err_sys(&e, "cannot become a child subreaper");
	if (e.code || shim_setup(&s, argv[1], &exit_code, &e) < 0)
		return report_failure(s.channel, exit_code, &e);
	if (s.target >= 0)
		close(TAKE_FD(s.target));
	if (s.channel >= 0 && send_ready(&s, s.channel, &e) < 0)
		return report_failure(s.channel, 0, &e);
	(void)malloc_trim(0);
	return shim_loop(&s);
}
