/*
 * Leak checks in a running daemon.
 *
 * LeakSanitizer checks a process when it exits, but tests kill most daemons. Before they do,
 * tests/sanitizers.py sends SIGRTMAX to the thread that this file starts. The thread's name counts
 * the finished checks.
 */
#include <pthread.h>
#include <sanitizer/lsan_interface.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/limits/crypt.h"

/*
 * Makes LeakSanitizer scan the two locked heaps, OpenSSL's and that of secret_new(), which hold the
 * only pointers to some objects. Each is excluded from core dumps when it is created.
 */
int madvise(void *address, size_t size, int advice)
{
	if (advice == MADV_DONTDUMP && (size == LIMIT_KEY_MEMORY || size == LIMIT_SECRET_MEMORY))
		__lsan_register_root_region(address, size);
	return (int)syscall(SYS_madvise, address, size, advice);
}

static void *leak_checks_serve(void *unused)
{
	sigset_t request;
	char name[16];
	int number;

	sigemptyset(&request);
	sigaddset(&request, SIGRTMAX);
	for (unsigned short checks = 0;; checks++) {
		(void)snprintf(name, sizeof name, "lsan-%hu", checks);
		(void)prctl(PR_SET_NAME, name, 0, 0, 0);
		if (sigwait(&request, &number) != 0)
			return NULL;
		(void)__lsan_do_recoverable_leak_check();
	}
}

__attribute__((constructor)) static void leak_checks_start(void)
{
	sigset_t all, before;
	pthread_t thread;

	sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	if (pthread_create(&thread, NULL, leak_checks_serve, NULL) != 0)
		abort();
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}
