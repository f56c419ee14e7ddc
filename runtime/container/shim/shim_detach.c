/*
 * Starting a shim as a detached process. See shim_detach.h.
 *
 * Both children run on the calling thread's stack and use its errno while that thread is suspended,
 * as after vfork(). They make only raw system calls, and all signals are blocked, so that none of
 * the daemon's handlers runs in them. The shim sets its own signal mask.
 */
#include "runtime/container/shim/shim_detach.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/launch/self.h"

#define GIVEN 3
#define STACK_BYTES 8192
#define UNINSTRUMENTED __attribute__((no_sanitize("address", "thread")))

/* glibc's other name for clone(). ThreadSanitizer replaces the usual one with a kind of fork(). */
int clone_plain(int (*run)(void *), void *stack, int flags, void *arg, ...) __asm__("__clone");

struct detach {
	int binary_fd;
	int passed[GIVEN]; /* descriptors that the shim inherits; -1 if absent */
	char **argv, **envp;
	int error; /* the errno of the step that failed */
	_Alignas(16) char stacks[2][STACK_BYTES];
};

UNINSTRUMENTED static int detach_execute(void *arg)
{
	struct detach *d = arg;
	long rc = syscall(SYS_setsid);

	for (int i = 0; rc >= 0 && i < GIVEN; i++)
		if (d->passed[i] >= 0)
			rc = syscall(SYS_fcntl, d->passed[i], F_SETFD, 0);
	if (rc >= 0)
		syscall(SYS_execveat, d->binary_fd, "", d->argv, d->envp, AT_EMPTY_PATH);
	d->error = errno;
	return 1;
}

UNINSTRUMENTED static int detach_intermediate(void *arg)
{
	struct detach *d = arg;
	int pid = clone_plain(detach_execute, d->stacks[1] + STACK_BYTES,
			      CLONE_VM | CLONE_VFORK | SIGCHLD, d);

	if (pid < 0)
		d->error = errno;
	else if (d->error)
		syscall(SYS_wait4, pid, NULL, 0, NULL);
	return 0;
}

static void detach_run(struct detach *d)
{
	sigset_t all, before;
	pid_t pid;

	sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	/* Without an exit signal, the intermediate process does not wake the event loop. */
	pid = clone_plain(detach_intermediate, d->stacks[0] + STACK_BYTES,
			  CLONE_VM | CLONE_VFORK | CLONE_FILES | CLONE_FS, d);
	if (pid < 0)
		d->error = errno;
	else
		(void)waitpid(pid, NULL, __WALL);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

int shim_detach(int binary_fd, const char *dir, int channel, int lock, int target, struct err *e)
{
	char number[GIVEN][16], files[SELF_FILES_TEXT];
	char *argv[] = {(char *)"shoal-shim",          (char *)dir, number[0], number[1],
			target < 0 ? NULL : number[2], NULL};
	char *envp[] = {files, NULL};
	struct detach d = {.binary_fd = binary_fd,
			   .passed = {channel, lock, target},
			   .argv = argv,
			   .envp = envp};

	for (int i = 0; i < GIVEN; i++)
		snprintf(number[i], sizeof(number[i]), "%d", d.passed[i]);
	self_files_env(files);
	if (!*files)
		envp[0] = NULL;
	detach_run(&d);
	return d.error ? err_code(e, -d.error, "cannot execute the shim") : 0;
}
