/*
 * An LD_PRELOAD library that kills a daemon at a chosen point.
 *
 * It counts the calls that change a file, a directory or the kernel's network state, and sends
 * SIGKILL just before call number DEATH_AT. Programs that the daemon starts do not load the
 * library. Used by tests/chaos/test_operations.py.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

static atomic_long left;
static pid_t daemon_pid;

__attribute__((constructor)) static void begin(void)
{
	const char *at = getenv("DEATH_AT");

	daemon_pid = getpid();
	atomic_store(&left, at ? strtol(at, NULL, 10) : 0);
	unsetenv("LD_PRELOAD");
}

static void change(void)
{
	if (atomic_load(&left) > 0 && atomic_fetch_sub(&left, 1) == 1) {
		(void)kill(daemon_pid, SIGKILL);
		for (;;)
			pause();
	}
}

/* Writes to the log, to pipes and to sockets do not change state. */
static bool is_file(int fd)
{
	struct stat st;

	return fd > STDERR_FILENO && fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
}

static bool is_kernel(int fd)
{
	int domain = 0;
	socklen_t n = sizeof domain;

	return getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &n) == 0 && domain == AF_NETLINK;
}

#define WRAP(ret, name, counts, params, args)                      \
	ret name params                                            \
	{                                                          \
		static ret(*real) params;                          \
                                                                   \
		if (!real)                                         \
			*(void **)&real = dlsym(RTLD_NEXT, #name); \
		if (counts)                                        \
			change();                                  \
		return real args;                                  \
	}

WRAP(ssize_t, write, is_file(fd), (int fd, const void *p, size_t n), (fd, p, n))
WRAP(ssize_t, pwrite, true, (int fd, const void *p, size_t n, off_t at), (fd, p, n, at))
WRAP(ssize_t, pwrite64, true, (int fd, const void *p, size_t n, off64_t at), (fd, p, n, at))
WRAP(int, ftruncate, true, (int fd, off_t n), (fd, n))
WRAP(int, ftruncate64, true, (int fd, off64_t n), (fd, n))
WRAP(int, rename, true, (const char *a, const char *b), (a, b))
WRAP(int, renameat, true, (int a, const char *b, int c, const char *d), (a, b, c, d))
WRAP(int, unlink, true, (const char *path), (path))
WRAP(int, unlinkat, true, (int dir, const char *path, int flags), (dir, path, flags))
WRAP(int, rmdir, true, (const char *path), (path))
WRAP(int, mkdir, true, (const char *path, mode_t mode), (path, mode))
WRAP(int, mkdirat, true, (int dir, const char *path, mode_t mode), (dir, path, mode))
WRAP(int, symlinkat, true, (const char *to, int dir, const char *path), (to, dir, path))
WRAP(int, linkat, true, (int a, const char *b, int c, const char *d, int f), (a, b, c, d, f))
WRAP(int, umount2, true, (const char *path, int flags), (path, flags))
WRAP(ssize_t, sendmsg, is_kernel(fd), (int fd, const struct msghdr *m, int flags), (fd, m, flags))
WRAP(ssize_t, sendto, is_kernel(fd),
     (int fd, const void *p, size_t n, int flags, const struct sockaddr *to, socklen_t len),
     (fd, p, n, flags, to, len))
WRAP(ssize_t, send, is_kernel(fd), (int fd, const void *p, size_t n, int flags), (fd, p, n, flags))
