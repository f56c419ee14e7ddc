/*
 * Listening sockets that systemd passes to the process; see sd_listen_fds(3).
 *
 * "fd://" stands for all of them. An address stands for the one that is bound to it, so that the
 * same settings work with and without socket activation.
 */
#include "base/http/http_impl.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

void http_given_collect(struct http_server *s)
{
	const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS");
	long n = count ? strtol(count, NULL, 10) : 0;

	if (!pid || strtol(pid, NULL, 10) != (long)getpid() || n < 1 || n > LIMIT_HTTP_SOCKETS)
		return;
	(void)unsetenv("LISTEN_PID");
	(void)unsetenv("LISTEN_FDS");
	s->given_end = HTTP_GIVEN_FIRST + (int)n;
	for (int fd = HTTP_GIVEN_FIRST; fd < s->given_end; fd++)
		(void)fcntl(fd, F_SETFD, FD_CLOEXEC);
}

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* Returns the port and sets the address. IPv4 is mapped, but both wildcards become "::". */
static in_port_t endpoint_of(const struct sockaddr *addr, struct in6_addr *ret)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)addr;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)addr;

	*ret = addr->sa_family == AF_INET6 ? v6->sin6_addr : in6addr_any;
	if (addr->sa_family != AF_INET)
		return addr->sa_family == AF_INET6 ? v6->sin6_port : 0;
	if (v4->sin_addr.s_addr != htonl(INADDR_ANY)) {
		ret->s6_addr32[2] = htonl(0xffff);
		ret->s6_addr32[3] = v4->sin_addr.s_addr;
	}
	return v4->sin_port;
}

static bool is_bound_to(int fd, const struct sockaddr *wanted)
{
	struct sockaddr_storage bound = {0};
	struct in6_addr a, b;
	in_port_t port;

	if (getsockname(fd, (struct sockaddr *)&bound, &(socklen_t){sizeof bound - 1}) < 0)
		return false;
	if (bound.ss_family == AF_UNIX && wanted->sa_family == AF_UNIX)
		return is_same_file(((const struct sockaddr_un *)&bound)->sun_path,
				    ((const struct sockaddr_un *)wanted)->sun_path);
	port = endpoint_of(wanted, &a);
	return port != 0 && port == endpoint_of((const struct sockaddr *)&bound, &b) &&
	       IN6_ARE_ADDR_EQUAL(&a, &b);
}

int http_given_find(const struct http_server *s, const struct sockaddr *addr)
{
	for (int fd = HTTP_GIVEN_FIRST; fd < s->given_end; fd++)
		if (is_bound_to(fd, addr))
			return fd;
	return -1;
}
