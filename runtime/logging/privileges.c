/*
 * Giving up root. See privileges.h.
 */
#include "runtime/logging/privileges.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOBODY 65534

/* A user namespace may lack the ID or forbid the call. Then only the capabilities are dropped. */
static bool id_change_failed(int result)
{
	return result < 0 && errno != EINVAL && errno != EPERM;
}

int log_privileges_drop(struct err *e)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	const struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
	pid_t shim = getppid();

	if (chdir("/") < 0 || id_change_failed(setgroups(0, NULL)) ||
	    id_change_failed(setresgid(NOBODY, NOBODY, NOBODY)) ||
	    id_change_failed(setresuid(NOBODY, NOBODY, NOBODY)) ||
	    syscall(SYS_capset, &header, none) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
	    prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) < 0)
		return err_sys(e, "cannot drop privileges");
	/* Changing the user has cleared the parent-death signal. */
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) < 0 || getppid() != shim)
		return err_set(e, -ESRCH, "the shim has exited");
	return 0;
}
