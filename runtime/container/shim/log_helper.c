/*
 * Running shoal-log. See log_helper.h.
 */
#include "runtime/container/shim/log_helper.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/*
 * The child inherits the shim's blocked and ignored signals. It therefore survives SIGPIPE, and the
 * SIGTERM of a host shutdown, after which the container's last messages are still to be sent.
 */
pid_t log_helper_spawn(int program, const char *command, int in, int out)
{
	const char *const argv[] = {LOG_HELPER, command, NULL};
	pid_t parent = getpid();
	pid_t pid = fork();

	if (pid != 0)
		return pid < 0 ? -errno : pid;
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) == 0 && getppid() == parent &&
	    dup2(in, STDIN_FILENO) >= 0 && dup2(out, STDOUT_FILENO) >= 0)
		syscall(SYS_execveat, program, "", argv, environ, AT_EMPTY_PATH);
	_exit(127);
}

void log_helper_kill(pid_t *pid)
{
	if (*pid > 0)
		(void)kill(*pid, SIGKILL);
	*pid = 0;
}
