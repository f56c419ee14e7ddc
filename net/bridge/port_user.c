/*
 * Finds the process that uses a port, for net_port_name_user().
 *
 * /proc/net gives the socket's inode, which is then looked for among the descriptors of all
 * processes.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/network/network.h"
#include "net/bridge/sockets.h"
#include "net/kernel/netns.h"

struct search {
	const struct net_port *port;
	char socket[32]; /* the link target of a descriptor for the socket */
	unsigned steps;
};

static bool within_budget(struct search *s)
{
	return s->steps++ < LIMIT_PORT_USER_STEPS;
}

/* A socket that is bound to the IPv6 wildcard address may also cover IPv4. */
static bool conflicts(const struct net_port *p, const struct net_socket *other)
{
	if (other->port != p->host_port)
		return false;
	if (net_socket_is_everywhere(other))
		return true;
	if (net_port_is_everywhere(p))
		return (other->ip.family == AF_INET6) == (p->host_ip.family == AF_INET6);
	return net_ip_equal(&other->ip, &p->host_ip);
}

static bool socket_note(void *arg, const struct net_socket *other)
{
	struct search *s = arg;

	if (other->inode && conflicts(s->port, other))
		(void)snprintf(s->socket, sizeof s->socket, "socket:[%lu]", other->inode);
	return !*s->socket && within_budget(s);
}

static bool socket_find(struct search *s, uint8_t family)
{
	return net_sockets_each(-1, s->port->protocol, family, socket_note, s) == 0 && *s->socket;
}

static bool process_has(struct search *s, long pid)
{
	auto_free char *path = xasprintf("/proc/%ld/fd", pid);
	DIR *dir = opendir(path);
	const struct dirent *d;
	bool found = false;

	if (!dir)
		return false;
	while (!found && within_budget(s) && (d = readdir(dir))) {
		char to[sizeof s->socket] = "";

		found = readlinkat(dirfd(dir), d->d_name, to, sizeof to - 1) > 0 &&
			strcmp(to, s->socket) == 0;
	}
	closedir(dir);
	return found;
}

/* Returns the PID of a process that has the socket open, or 0. */
static long process_find(struct search *s)
{
	DIR *dir = opendir("/proc");
	const struct dirent *d;
	long found = 0;

	if (!dir)
		return 0;
	while (!found && within_budget(s) && (d = readdir(dir))) {
		long pid = strtol(d->d_name, NULL, 10);

		if (pid > 0 && process_has(s, pid))
			found = pid;
	}
	closedir(dir);
	return found;
}

bool net_port_name_user(const struct net_host *h, const struct net_port *p, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_buf name = BUF_INIT(LIMIT_FILE_SMALL);
	auto_free char *path = NULL;
	struct search s = {.port = p};
	struct err before = *e;
	long pid;

	if (p->protocol == NET_PORT_SCTP || netns_enter(&visit, h->netns_fd, NULL) < 0)
		return false;
	if ((p->host_ip.family == AF_INET6 || !socket_find(&s, AF_INET)) &&
	    !socket_find(&s, AF_INET6))
		return false;
	pid = process_find(&s);
	if (pid == getpid()) {
		(void)err_set(e, before.code,
			      "%s by shoald or its HTTP proxy (pid %ld): publish another port",
			      before.msg, pid);
		return true;
	}
	path = xasprintf("/proc/%ld/comm", pid);
	if (!pid || file_read_at(AT_FDCWD, path, &name) < 0 || !name.len)
		return false;
	/* A process chooses its own name, so sanitise it before it reaches a terminal. */
	for (size_t i = 0; i < name.len; i++)
		if (name.p[i] < ' ' || name.p[i] > '~')
			name.p[i] = '?';
	(void)err_set(e, before.code, "%s by %.*s (pid %ld): stop it, or publish another port",
		      before.msg, (int)name.len - 1, name.p, pid);
	return false;
}
