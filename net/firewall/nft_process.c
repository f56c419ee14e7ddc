/*
 * Finds, starts and ends the nft program.
 *
 * posix_spawn() can neither drop capabilities nor set a parent-death signal, so this file uses
 * clone(). The child shares the daemon's memory until execve(), as after vfork(), so no page table
 * and no secret is copied. It makes only raw system calls. All signals stay blocked, so that none
 * of the daemon's handlers runs in the child, and Ctrl-C in a terminal interrupts no transaction.
 */
#include "net/firewall/nft_process.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "net/firewall/nft.h"

#define SYSTEM_PATH "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin"
#define STACK_BYTES 8192
#define EXIT_NOT_RUN 127
#define UNINSTRUMENTED __attribute__((no_sanitize("address", "thread")))

/* glibc's other name for clone(). ThreadSanitizer replaces the usual one with a kind of fork(). */
int clone_plain(int (*run)(void *), void *stack, int flags, void *arg, ...) __asm__("__clone");

/* ---- Finding the program ---- */

/* Returns DIR/NAME if that is an executable file, and otherwise NULL. */
static char *executable_in(const char *dir, const char *name)
{
	auto_free char *path = xasprintf("%s/%s", dir, name);
	struct stat st;

	if (*dir != '/' || stat(path, &st) < 0 || !S_ISREG(st.st_mode) || !(st.st_mode & S_IXUSR))
		return NULL;
	return TAKE_PTR(path);
}

static char *bundled_program(void)
{
	char dir[PATH_MAX];
	ssize_t n = readlink("/proc/self/exe", dir, sizeof dir);
	char *slash = n > 0 ? memrchr(dir, '/', (size_t)n) : NULL;

	if (!slash)
		return NULL;
	slash[0] = '\0';
	return executable_in(dir, "../libexec/nft");
}

static char *host_program(void)
{
	auto_free char *dirs = xasprintf("%s:" SYSTEM_PATH, str_or_empty(getenv("PATH")));
	char *path = NULL;

	for (char *rest = dirs; rest && !path;)
		path = executable_in(strsep(&rest, ":"), "nft");
	return path;
}

char *nft_program(void)
{
	char *path = bundled_program();

	return path ? path : host_program();
}

/* ---- Starting it ---- */

struct child {
	const char **argv;
	int fds[NFT_FDS];
	uint32_t capabilities;
	pid_t parent;
	int error; /* the errno of the step that failed */
	_Alignas(16) char stack[STACK_BYTES];
};

UNINSTRUMENTED static long child_descriptors(struct child *c)
{
	const int count = c->fds[NFT_FD_LOCK] < 0 ? NFT_FD_LOCK : NFT_FDS;

	/* A source must not have the number of a target. */
	for (int i = 0; i < count; i++)
		if (c->fds[i] < count &&
		    (c->fds[i] = (int)syscall(SYS_fcntl, c->fds[i], F_DUPFD, count)) < 0)
			return -1;
	for (int i = 0; i < count; i++)
		if (syscall(SYS_dup3, c->fds[i], i, 0) < 0)
			return -1;
	return syscall(SYS_close_range, count, ~0U, 0);
}

/* Without no_new_privs, execve() would give root all capabilities back. */
UNINSTRUMENTED static long child_privileges(const struct child *c)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};

	if (syscall(SYS_capget, &header, sets) < 0)
		return -1;
	sets[0].effective &= c->capabilities;
	sets[0].permitted &= c->capabilities;
	sets[0].inheritable &= c->capabilities;
	sets[1].effective = sets[1].permitted = sets[1].inheritable = 0;
	if (syscall(SYS_capset, &header, sets) < 0)
		return -1;
	return syscall(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L);
}

UNINSTRUMENTED static int child_run(void *arg)
{
	static const char *const environment[] = {"LC_ALL=C", NULL};
	struct child *c = arg;

	if (child_descriptors(c) == 0 && child_privileges(c) == 0 &&
	    syscall(SYS_prctl, PR_SET_PDEATHSIG, (long)SIGKILL, 0L, 0L, 0L) == 0 &&
	    syscall(SYS_getppid) == c->parent)
		syscall(SYS_execve, c->argv[0], c->argv, environment);
	c->error = errno;
	return EXIT_NOT_RUN;
}

/* Returns the child's pidfd or -errno. */
static int child_start(struct child *c, _Atomic pid_t *announce, pid_t *ret_pid)
{
	const int flags = CLONE_VM | CLONE_VFORK | CLONE_PIDFD | CLONE_CHILD_SETTID | SIGCHLD;
	sigset_t all, before;
	int pidfd = -1;
	pid_t pid;

	sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = clone_plain(child_run, c->stack + STACK_BYTES, flags, c, &pidfd, NULL, announce);
	if (pid < 0)
		c->error = errno;
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!c->error) {
		*ret_pid = pid;
		return pidfd;
	}
	if (pid > 0) {
		(void)waitpid(pid, NULL, 0);
		close(pidfd);
	}
	return -c->error;
}

int nft_process_start(const char **argv, const int fds[NFT_FDS], _Atomic pid_t *announce,
		      pid_t *ret_pid, struct err *e)
{
	struct child c = {.argv = argv, .capabilities = 1u << CAP_NET_ADMIN, .parent = getpid()};
	auto_free char *path = bundled_program();
	int pidfd;

	if (path) /* a release may be unpacked in a user's private directory */
		c.capabilities |= 1u << CAP_DAC_READ_SEARCH;
	else
		path = host_program();
	if (!path)
		return err_set(e, -ENOPKG,
			       "the program nft is not installed; install the package nftables");
	argv[0] = path;
	memcpy(c.fds, fds, sizeof c.fds);
	pidfd = child_start(&c, announce, ret_pid);
	argv[0] = NULL;
	if (pidfd < 0)
		return err_set(e, -ENOPKG, "cannot execute %s: %s", path, strerror(-pidfd));
	return pidfd;
}

/* ---- Ending it ---- */

struct remains {
	int pidfd, socket;
};

static void *remains_release(void *arg)
{
	auto_free struct remains *r = arg;
	siginfo_t info;

	while (waitid(P_PIDFD, (id_t)r->pidfd, &info, WEXITED) < 0 && errno == EINTR)
		;
	fd_close_at(&r->pidfd);
	fd_close_at(&r->socket);
	return NULL;
}

void nft_process_discard(int pidfd, int socket)
{
	struct remains *r = xmalloc(sizeof *r);
	pthread_t thread;

	*r = (struct remains){pidfd, socket};
	(void)syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0);
	if (pthread_create(&thread, NULL, remains_release, r) == 0)
		(void)pthread_detach(thread);
	else
		remains_release(r);
}
