/*
 * Running shoal-log. See log_helper.h.
 */
#include "runtime/container/shim/log_helper.h"

#include <signal.h>

#include "base/spawn.h"

/*
 * The child inherits the shim's blocked and ignored signals. It therefore survives SIGPIPE, and the
 * SIGTERM of a host shutdown, after which the container's last messages are still to be sent.
 */
pid_t log_helper_spawn(int program, const char *command, int in, int out)
{
	const struct spawn s = {.argv = (const char *[]){LOG_HELPER, command, NULL},
				.program_fd = &program,
				.stdio = {in, out, SPAWN_KEEP},
				.flags = SPAWN_INHERIT | SPAWN_DIE_WITH_CALLER};

	return spawn_start(&s, NULL);
}

void log_helper_kill(pid_t *pid)
{
	if (*pid > 0)
		(void)kill(*pid, SIGKILL);
	*pid = 0;
}
