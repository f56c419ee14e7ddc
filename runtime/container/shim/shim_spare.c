/*
 * The spare, which forks shims. See shim_spare.h.
 */
#include "runtime/container/shim/shim_spare.h"

#include <fcntl.h>
#include <jansson.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/root/rootfs.h"

/* Receives an assignment. Returns false if the daemon has closed the socket. */
static bool assignment_receive(int socket, char *dir, size_t size, struct shim_assignment *ret)
{
	int fds[2];
	size_t n_fds = 0;
	ssize_t n;

	memset(dir, 0, size);
	n = fd_pass_recv(socket, dir, size, fds, ARRAY_LEN(fds), &n_fds, 0);
	if (n <= 0 || n_fds != ARRAY_LEN(fds) || dir[n - 1])
		return false;
	ret->channel = fds[0];
	ret->lock = fds[1];
	return true;
}

int shim_spare_serve(int socket, char *dir, struct shim_assignment *ret, struct err *e)
{
	char received[SHIM_SPARE_DIR_MAX];
	size_t size = MIN_OF(strlen(dir) + 1, sizeof received);
	sigset_t term;

	(void)prctl(PR_SET_NAME, "shoal-spare", 0, 0, 0);
	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	(void)sigprocmask(SIG_UNBLOCK, &term, NULL);
	ret->empty_mounts = rootfs_empty_create();
	json_object_seed(0);            /* otherwise each shim would, and so copy a page */
	(void)signal(SIGCHLD, SIG_IGN); /* the kernel reaps the shims */
	for (int forks = 0; forks < LIMIT_SPARE_FORKS; forks++) {
		pid_t pid;

		if (!assignment_receive(socket, received, size, ret))
			return SHIM_SPARE_CLOSED;
		pid = fork();
		if (pid < 0)
			return err_sys(e, "cannot fork");
		if (pid == 0) {
			(void)sigprocmask(SIG_BLOCK, &term, NULL);
			close(socket);
			(void)setsid();
			memcpy(dir, received, size);
			return SHIM_SPARE_FORKED;
		}
		close(ret->channel);
		close(ret->lock);
	}
	(void)signal(SIGCHLD, SIG_DFL);
	return SHIM_SPARE_EXHAUSTED;
}
