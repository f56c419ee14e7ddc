/*
 * Spawning shims and cleaning up after them.
 *
 * This file starts a shim from the multi-threaded daemon, reads its exit.json, and kills what a
 * dead shim left running. See shim_client.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/fs/lookup.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/launch/self.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/shim/shim_client.h"
#include "runtime/container/shim/shim_spare.h"
#include "runtime/container/shim/shim_unit.h"
#include "runtime/container/spec/spec.h"

#define KILL_ROUNDS 8
#define LOCK_PAUSE_NS (5 * NS_PER_MS)
#define ABORT_MS 5000 /* time for killed processes to exit */

int shim_binary_open(const char *path, struct err *e)
{
	auto_close int fd = mount_clone_path(path, false, e);
	int rc = fd < 0 ? fd : mount_set(fd, MOUNT_ATTR_RDONLY, 0, 0, false);

	if (rc < 0)
		return e && e->code ? rc : err_code(e, rc, "cannot protect %s", path);
	return TAKE_FD(fd);
}

bool shim_kill_hard(const char *dir, int timeout_ms)
{
	auto_free char *path = xasprintf("%s/shim.pid", dir);
	auto_buf text = BUF_INIT(64);
	pid_t pid = 0;

	if (file_read_at(AT_FDCWD, path, &text) == 0)
		pid = (pid_t)strtol(buf_text(&text), NULL, 10);
	if (pid > 1) {
		auto_close int fd = (int)syscall(SYS_pidfd_open, pid, 0);
		struct pollfd pf = {.fd = fd, .events = POLLIN};

		if (fd >= 0 && syscall(SYS_pidfd_send_signal, fd, SIGKILL, NULL, 0) == 0)
			(void)poll(&pf, 1, timeout_ms);
	}
	return pid > 1;
}

/*
 * Takes the lock that a shim holds on its runtime directory for life. Returns a descriptor, or
 * -EBUSY if a shim has it.
 */
static int take_lock(const char *dir)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) < 0)
		return errno == EWOULDBLOCK ? -EBUSY : -errno;
	return TAKE_FD(fd);
}

static bool is_unlocked(const char *dir)
{
	auto_close int lock = take_lock(dir);

	return lock != -EBUSY;
}

/* Sleeps between polls, as there is no event for a released lock. Returns false at the deadline. */
static bool poll_pause(uint64_t end_ms)
{
	const struct timespec pause = {.tv_nsec = LOCK_PAUSE_NS};

	if (clock_mono_ms() >= end_ms)
		return false;
	nanosleep(&pause, NULL);
	return true;
}

int shim_await_exit(const char *dir, int timeout_ms)
{
	uint64_t end = clock_mono_ms() + (uint64_t)timeout_ms;

	while (!is_unlocked(dir))
		if (!poll_pause(end))
			return -ETIMEDOUT;
	return 0;
}

int shim_find(const char *dir, int timeout_ms, struct shim_client *c, struct shim_state *ret_state,
	      struct err *e)
{
	uint64_t end = clock_mono_ms() + (uint64_t)timeout_ms;
	bool gone;
	int rc;

	for (;;) {
		/*
		 * Check the lock first: a shim that exits in between has then written its
		 * exit.json.
		 */
		gone = is_unlocked(dir);
		rc = shim_connect(dir, timeout_ms, c, ret_state, e);
		if (gone || (rc != -ENOENT && rc != -ECONNREFUSED))
			return rc;
		if (!poll_pause(end))
			break;
	}
	(void)shim_kill_hard(dir, ABORT_MS);
	return err_set(e, -ETIMEDOUT, "the shim of %s is not responding", dir);
}

/* An init that was still joining its v1 hierarchies escapes the kill, and exits by itself. */
static int spawn_remove_group(const struct cgroup *c, int timeout_ms, struct err *e)
{
	uint64_t end = clock_mono_ms() + (uint64_t)timeout_ms;
	int rc;

	do
		rc = cgroup_remove(c, e);
	while (rc == -EBUSY && poll_pause(end));
	return rc;
}

/*
 * Executes the shim with the arguments of shim_main(). The process forks at once and exits, so that
 * the shim is not the daemon's child. Signals stay blocked until the shim sets its own mask.
 */
static int shim_execute(int binary_fd, const char *dir, int channel, int lock, int target,
			int timeout_ms, struct err *e)
{
	const char *const argv[] = {
		"shoal-shim", dir, "3", lock < 0 ? NULL : "4", target < 0 ? NULL : "5", NULL};
	char files[SELF_FILES_TEXT];
	const char *const envp[] = {shim_unit_env(), self_files_env(files), NULL};
	const struct spawn s = {.argv = argv,
				.envp = envp + !envp[0],
				.program_fd = &binary_fd,
				.stdio = {SPAWN_KEEP, SPAWN_KEEP, SPAWN_KEEP},
				.extra = {channel, lock, target},
				.n_extra = 1 + (lock >= 0) + (target >= 0),
				.flags = SPAWN_BLOCK_SIGNALS};
	int status = spawn_run(&s, timeout_ms, NULL, NULL);

	if (status == -ETIMEDOUT)
		return err_set(e, status, "the shim is not responding");
	/* A shim that fails reports the reason on its channel. */
	return status < 0 ? err_code(e, status, "cannot execute the shim") : 0;
}

int shim_spare_start(int binary_fd, int timeout_ms, struct err *e)
{
	auto_free char *padded = xasprintf("%-*s", SHIM_SPARE_DIR_MAX - 1, SHIM_SPARE_OPTION);
	auto_close int ours = -1;
	int pair[2];
	int rc;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket pair");
	ours = pair[0];
	rc = shim_execute(binary_fd, padded, pair[1], -1, -1, timeout_ms, e);
	close(pair[1]);
	return rc < 0 ? rc : TAKE_FD(ours);
}

bool shim_spare_has_exited(int spare)
{
	struct pollfd hangup = {.fd = spare};

	return poll(&hangup, 1, 0) > 0;
}

static bool spare_assign(int spare, const char *dir, int channel, int lock)
{
	const int fds[] = {channel, lock};
	size_t n = strlen(dir) + 1;

	return spare >= 0 && n <= SHIM_SPARE_DIR_MAX &&
	       fd_pass_send(spare, dir, n, fds, ARRAY_LEN(fds), MSG_DONTWAIT) == (ssize_t)n;
}

/* Connects `c` to a new shim, without waiting for it. Takes `spare` over, which may be -1. */
static int spawn_connected(int binary_fd, int spare, const char *dir, int target, int timeout_ms,
			   struct shim_client *c, struct err *e)
{
	auto_close int lock = take_lock(dir);
	auto_close int socket = spare;
	auto_close int ours = -1;
	int pair[2];
	int rc = 0;

	shim_client_init(c);
	if (lock < 0)
		return err_code(e, lock, "cannot lock %s: a previous shim may still be running",
				dir);
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket pair");
	ours = pair[0];
	(void)fcntl(ours, F_SETFL, O_NONBLOCK);
	if (!spare_assign(socket, dir, pair[1], lock))
		rc = shim_execute(binary_fd, dir, pair[1], lock, target, timeout_ms, e);
	close(pair[1]);
	if (rc == 0)
		c->fd = TAKE_FD(ours);
	return rc;
}

/* Returns true if the shim sent no valid message, in which case it must be killed. */
static bool is_stuck(int rc)
{
	return rc == -ETIMEDOUT || rc == -ECONNRESET || rc == -EPROTO;
}

int shim_spawn(int binary_fd, const char *dir, int timeout_ms, struct shim_client *c,
	       struct shim_state *ret_state, struct shim_fds *ret_fds, struct err *e)
{
	return shim_spawn_with_spare(binary_fd, -1, dir, timeout_ms, c, ret_state, ret_fds, e);
}

/* Returns whether the spare has died before it forked the shim. A shim first writes its PID. */
static bool assignment_is_lost(const char *dir, int rc)
{
	auto_free char *pid = rc == -ECONNRESET ? xasprintf("%s/shim.pid", dir) : NULL;

	return pid && !file_exists(AT_FDCWD, pid) && shim_await_exit(dir, ABORT_MS) == 0;
}

int shim_spawn_with_spare(int binary_fd, int spare, const char *dir, int timeout_ms,
			  struct shim_client *c, struct shim_state *ret_state,
			  struct shim_fds *ret_fds, struct err *e)
{
	int rc = spawn_connected(binary_fd, spare, dir, -1, timeout_ms, c, e);
	int exit_code = 0;

	if (rc == 0)
		rc = shim_client_await_ready(c, timeout_ms, ret_state, ret_fds, &exit_code, e);
	if (spare >= 0 && assignment_is_lost(dir, rc)) {
		shim_client_done(c);
		if (e)
			*e = ERR_INIT;
		rc = spawn_connected(binary_fd, -1, dir, -1, timeout_ms, c, e);
		if (rc == 0)
			rc = shim_client_await_ready(c, timeout_ms, ret_state, ret_fds, &exit_code,
						     e);
	}
	if (rc < 0)
		ret_state->exit_code = (uint32_t)exit_code;
	if (is_stuck(rc)) {
		(void)shim_kill_hard(dir, ABORT_MS);
		(void)shim_lost_cleanup(dir, ABORT_MS, NULL);
	}
	if (rc < 0)
		shim_client_done(c);
	return rc;
}

int shim_spawn_exec(int binary_fd, const char *dir, int target, int timeout_ms,
		    struct shim_client *c, struct shim_state *ret_state, int *ret_exit_code,
		    struct err *e)
{
	struct shim_fds fds = SHIM_FDS_INIT;
	int rc = spawn_connected(binary_fd, -1, dir, target, timeout_ms, c, e);

	*ret_exit_code = 0;
	if (rc == 0)
		rc = shim_client_await_ready(c, timeout_ms, ret_state, &fds, ret_exit_code, e);
	if (is_stuck(rc))
		(void)shim_kill_hard(dir, ABORT_MS);
	if (rc < 0)
		shim_client_done(c);
	shim_fds_done(&fds);
	return rc;
}

int shim_exit_read(const char *dir, struct shim_exit *ret, struct err *e)
{
	auto_free char *path = xasprintf("%s/exit.json", dir);
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	struct shim_exit x = {0};
	const char *time, *error, *started = NULL;
	json_t *root;
	int oom;
	int rc = file_read_at(AT_FDCWD, path, &text);

	if (rc < 0)
		return err_code(e, rc, "cannot read %s", path);
	root = json_loadb(buf_text(&text), text.len, 0, NULL);
	if (!root ||
	    json_unpack(root, "{s:i,s:b,s?s,s:s,s:s}", "exitCode", &x.exit_code, "oomKilled", &oom,
			"startedAt", &started, "finishedAt", &time, "error", &error) < 0 ||
	    time_parse(time, &x.finished_ns) < 0 ||
	    (started && time_parse(started, &x.started_ns) < 0)) {
		json_decref(root);
		return err_set(e, -EINVAL, "%s is corrupt", path);
	}
	x.oom_killed = oom;
	x.shutdown = json_is_true(json_object_get(root, "shutdown"));
	x.log_dropped = (uint64_t)json_integer_value(json_object_get(root, "logDropped"));
	snprintf(x.error, sizeof(x.error), "%s", error);
	json_decref(root);
	*ret = x;
	return 0;
}

static int spawn_kill_group(const char *path, int timeout_ms, struct err *e)
{
	struct cgroup c;
	int rc = cgroup_open(CGROUP_ROOT, path, &c, NULL);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	/* Repeat to catch processes that fork while they are being killed. */
	for (int i = 0; i < KILL_ROUNDS; i++) {
		rc = cgroup_kill(&c, SIGKILL, e);
		if (rc == 0)
			rc = cgroup_wait_empty(&c, timeout_ms / KILL_ROUNDS);
		if (rc != -ETIMEDOUT)
			break;
	}
	if (rc == -ETIMEDOUT)
		err_set(e, rc, "processes in the cgroup %s did not exit after SIGKILL", path);
	else if (rc == 0)
		rc = spawn_remove_group(&c, timeout_ms, e);
	cgroup_done(&c);
	return rc;
}

int shim_group_read(const char *dir, char **ret, struct err *e)
{
	auto_free char *path = xasprintf("%s/config.json", dir);
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	struct spec s;
	int rc = file_read_at(AT_FDCWD, path, &text);

	*ret = NULL;
	if (rc < 0)
		return err_code(e, rc, "cannot read %s", path);
	rc = spec_parse(buf_text(&text), text.len, 0, &s, e);
	if (rc < 0)
		return rc;
	*ret = TAKE_PTR(s.linux_.cgroups_path);
	spec_done(&s);
	return 0;
}

int shim_lost_cleanup(const char *dir, int timeout_ms, struct err *e)
{
	static const char *const left[] = {"shim.sock", "shim.pid", "exit.json.tmp"};
	auto_close int d = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_free char *group = NULL;
	int rc;

	if (d < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot open %s", dir);
	/* No shim has started without this file, and it is removed only after the shim's exit. */
	rc = file_exists(d, "config.json") == 0 ? 0 : shim_group_read(dir, &group, e);
	if (rc < 0)
		return rc;
	if (group)
		rc = spawn_kill_group(group, timeout_ms, e);
	for (size_t i = 0; i < ARRAY_LEN(left); i++)
		(void)unlinkat(d, left[i], 0);
	return rc;
}
