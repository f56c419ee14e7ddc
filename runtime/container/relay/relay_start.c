/*
 * Starting and confining the PROXY protocol relay.
 *
 * The relay joins the container's network namespace and cgroup, but not its PID or mount namespace.
 * See relay.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/addr.h"
#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "runtime/container/relay/relay.h"

#define RELAY_ID 65533    /* UID and GID; Debian never assigns it to an account */
#define RELAY_OWN_FILES 8 /* descriptors not used for connections */

/* The two inherited descriptors replace stdin and stdout, which the relay does not need. */
enum { RELAY_PIDFD, RELAY_REPORT };

/* Listens on IPv4 and IPv6, or on IPv4 only if the kernel has no IPv6. */
static int relay_listen(uint16_t port, struct err *e)
{
	auto_close int fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0);
	const struct net_ip any = {.family = fd >= 0 ? AF_INET6 : AF_INET};
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&any, port, &at);

	if (fd >= 0)
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
	else
		fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
	if (fd < 0 || bind(fd, (struct sockaddr *)&at, n) < 0 || listen(fd, SOMAXCONN) < 0)
		return err_sys(e, "cannot listen on port %u", port);
	return TAKE_FD(fd);
}

/* Sets RLIMIT_NOFILE as high as needed or allowed, and returns how many connections it permits. */
static size_t relay_capacity(void)
{
	const rlim_t wanted = 2 * LIMIT_RELAY_CONNECTIONS + RELAY_OWN_FILES;
	struct rlimit files = {wanted, wanted};

	if (setrlimit(RLIMIT_NOFILE, &files) < 0 && getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = MIN_OF(files.rlim_max, wanted);
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	return (files.rlim_cur - RELAY_OWN_FILES) / 2;
}

/* Loads a seccomp filter that allows IP sockets and memory, but no access to files or processes. */
static int relay_filter(struct err *e)
{
	static const int calls[] = {
		SCMP_SYS(accept4),    SCMP_SYS(connect),    SCMP_SYS(getsockopt),
		SCMP_SYS(setsockopt), SCMP_SYS(recvfrom),   SCMP_SYS(recv),
		SCMP_SYS(sendto),     SCMP_SYS(send),       SCMP_SYS(shutdown),
		SCMP_SYS(close),      SCMP_SYS(write),      SCMP_SYS(epoll_create1),
		SCMP_SYS(epoll_ctl),  SCMP_SYS(epoll_wait), SCMP_SYS(epoll_pwait),
		SCMP_SYS(brk),        SCMP_SYS(mmap),       SCMP_SYS(mmap2),
		SCMP_SYS(munmap),     SCMP_SYS(madvise),    SCMP_SYS(sigaltstack),
		SCMP_SYS(exit_group),
	};
	static const scmp_datum_t families[] = {AF_INET, AF_INET6};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
	int rc = filter ? 0 : -ENOMEM;

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(calls); i++)
		rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, calls[i], 0);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(families); i++)
		rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(socket), 1,
				      SCMP_A0(SCMP_CMP_EQ, families[i], 0));
	if (rc == 0)
		rc = seccomp_load(filter);
	seccomp_release(filter);
	return rc < 0 ? err_code(e, rc, "cannot load its seccomp filter") : 0;
}

/* Joins the container and drops privileges. Returns the listening socket or -errno. */
static int relay_confine(const struct relay_place *place, size_t *ret_max, struct err *e)
{
	sigset_t all;
	int listener;

	/* Signals sent to the container's whole cgroup are not meant for the relay. */
	sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	(void)prctl(PR_SET_NAME, "shoal-relay", 0, 0, 0);
	if (place->cgroup && cgroup_join_self(place->cgroup, e) < 0)
		return e->code;
	if (setns(place->netns, CLONE_NEWNET) < 0)
		return err_sys(e, "cannot enter the container's network namespace");
	if (syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0) < 0 || chdir("/") < 0)
		return err_sys(e, "cannot close the shim's files");
	*ret_max = relay_capacity();
	listener = relay_listen(place->port, e);
	if (listener < 0)
		return listener;
	if (setgroups(0, NULL) < 0 || setresgid(RELAY_ID, RELAY_ID, RELAY_ID) < 0 ||
	    setresuid(RELAY_ID, RELAY_ID, RELAY_ID) < 0 || prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) < 0)
		return err_sys(e, "cannot drop its privileges");
	return relay_filter(e) < 0 ? e->code : listener;
}

static _Noreturn void relay_main(const struct relay_place *place, int report)
{
	struct err e = ERR_INIT;
	size_t max_connections = 0;
	int listener;

	if (dup2(place->pidfd, RELAY_PIDFD) < 0 || dup2(report, RELAY_REPORT) < 0)
		_exit(1);
	listener = relay_confine(place, &max_connections, &e);
	if (file_write_fd(RELAY_REPORT, &e, sizeof e) < 0 || listener < 0)
		_exit(1);
	close(RELAY_REPORT);
	relay_serve(listener, place->port, RELAY_PIDFD, max_connections);
	_exit(0);
}

int relay_start(const struct relay_place *place, pid_t *ret, struct err *e)
{
	struct err report = ERR_INIT;
	int ends[2];
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_sys(e, "cannot create a pipe");
	pid = fork();
	if (pid == 0)
		relay_main(place, ends[1]);
	if (pid < 0)
		(void)err_sys(&report, "cannot fork");
	close(ends[1]);
	if (pid > 0 && read(ends[0], &report, sizeof report) != sizeof report)
		(void)err_set(&report, -ECHILD, "it exited immediately");
	close(ends[0]);
	if (report.code < 0)
		return err_set(e, report.code, "cannot start the PROXY protocol relay: %s",
			       err_text(&report));
	*ret = pid;
	return 0;
}
