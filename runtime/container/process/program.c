/*
 * Running one of the host's programs. See program.h.
 */
#include "runtime/container/process/program.h"

#include "base/limits/devices.h"
#include "base/spawn.h"
#include "runtime/container/spec/defaults.h"

int program_run(char *const *argv, const int stdio[3], struct err *e)
{
	const struct spawn s = {.argv = (const char *const *)argv,
				.envp = (const char *[]){container_defaults.path_env, NULL},
				.stdio = {stdio[0], stdio[1], stdio[2]},
				.flags = SPAWN_SET_GROUP};
	int status = spawn_run(&s, LIMIT_RUNTIME_CALL_MS, NULL, NULL);

	if (status == -ETIMEDOUT)
		return err_set(e, status, "%s did not finish within %d seconds and was killed",
			       argv[0], LIMIT_RUNTIME_CALL_MS / 1000);
	return status < 0 ? err_code(e, status, "cannot execute %s", argv[0])
			  : spawn_exit_code(status);
}
