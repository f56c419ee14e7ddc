/*
 * Running one of the host's programs. See program.h.
 */
#include "runtime/container/process/program.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/limits/devices.h"
#include "base/mem.h"
#include "runtime/container/spec/defaults.h"

char *program_find(const char *name)
{
	auto_free char *dirs = xasprintf("%s:%s", str_or_empty(getenv("PATH")),
					 container_defaults.path_env + strlen("PATH="));

	if (strchr(name, '/'))
		return name[0] == '/' && access(name, X_OK) == 0 ? xstrdup(name) : NULL;
	for (char *at = dirs; at;) {
		const char *dir = strsep(&at, ":");
		auto_free char *path = xasprintf("%s/%s", dir, name);

		if (dir[0] == '/' && access(path, X_OK) == 0)
			return TAKE_PTR(path);
	}
	return NULL;
}

static int program_spawn(char *const *argv, const int stdio[3], pid_t *ret)
{
	char *const envp[] = {(char *)container_defaults.path_env, NULL};
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attr;
	sigset_t none, all;
	int rc;

	sigemptyset(&none);
	sigfillset(&all);
	posix_spawn_file_actions_init(&actions);
	for (int i = 0; i < 3; i++) {
		if (stdio[i] < 0)
			posix_spawn_file_actions_addopen(&actions, i, "/dev/null", O_RDWR, 0);
		else
			posix_spawn_file_actions_adddup2(&actions, stdio[i], i);
	}
	posix_spawnattr_init(&attr);
	posix_spawnattr_setsigmask(&attr, &none);
	posix_spawnattr_setsigdefault(&attr, &all);
	posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
						POSIX_SPAWN_SETPGROUP);
	rc = posix_spawn(ret, argv[0], &actions, &attr, argv, envp);
	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attr);
	return -rc;
}

static bool program_exits_in_time(pid_t pid)
{
	auto_close int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
	struct pollfd exited = {.fd = pidfd, .events = POLLIN};
	uint64_t now = clock_mono_ms(), end = now + LIMIT_RUNTIME_CALL_MS;

	for (; pidfd >= 0 && now < end; now = clock_mono_ms())
		if (poll(&exited, 1, (int)(end - now)) > 0)
			return true;
	return false;
}

int program_run(char *const *argv, const int stdio[3], struct err *e)
{
	pid_t pid = 0;
	int status = 0, rc = program_spawn(argv, stdio, &pid);
	bool in_time;

	if (rc < 0)
		return err_code(e, rc, "cannot execute %s", argv[0]);
	in_time = program_exits_in_time(pid);
	if (!in_time)
		(void)kill(-pid, SIGKILL);
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	if (!in_time)
		return err_set(e, -ETIMEDOUT, "%s did not finish within %d seconds and was killed",
			       argv[0], LIMIT_RUNTIME_CALL_MS / 1000);
	return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}
