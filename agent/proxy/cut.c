/*
 * Resets the clients whose responses are cut because their task's node is down.
 *
 * A response without a length ends with its connection, and HAProxy closes that in the same way
 * when it is told to end the session. Before that command, the daemon therefore finds such streams
 * with `show sess`, copies their clients' sockets and resets them.
 *
 * One listing serves all lost servers, because none of them can begin another response.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/proxy/proxy_impl.h"
#include "base/mem.h"

#define REQUEST_IS_HTTP_11 0x8 /* HAProxy's HTTP_MSGF_VER_11 */

/* Returns a copy of HAProxy's descriptor `cut.fd` and sets its inode, or returns -1. */
static int client_socket(const struct proxy *p, ino_t *ret_inode)
{
	auto_close int fd =
		p->current ? (int)syscall(SYS_pidfd_getfd, p->current->exit->fd, p->cut.fd, 0) : -1;
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return -1;
	*ret_inode = st.st_ino;
	return TAKE_FD(fd);
}

/* Returns whether a stream's response has begun, and only its connection's end delimits it. */
static bool response_lacks_framing(const char *stream)
{
	const char *flags = strstr(stream, " req.f=");

	if (!flags || strstr(stream, " status=101 "))
		return false;
	/* An HTTP/1.0 client does not get the task's chunks. */
	return strstr(stream, " rsp.st=MSG_TUNNEL ") ||
	       (strstr(stream, " rsp.st=MSG_DATA ") &&
		!(strtoul(flags + strlen(" req.f="), NULL, 16) & REQUEST_IS_HTTP_11));
}

/* The descriptor may have been reused, unless the stream had it before and after the query. */
static void cut_on_stream(struct proxy *p, char *reply)
{
	const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
	auto_free char *same_fd = xasprintf(" fd=%d fd.state=", p->cut.fd);
	char *backend = reply ? strstr(reply, "\n  scb=") : NULL;
	auto_close int fd = -1;
	ino_t inode = 0;

	if (!backend)
		return;
	*backend = 0;
	if (!strstr(reply, p->cut.server) || !strstr(reply, same_fd) ||
	    !response_lacks_framing(reply))
		return;
	fd = client_socket(p, &inode);
	if (fd >= 0 && inode == p->cut.inode)
		(void)connect(fd, &nowhere, sizeof nowhere); /* sends a reset */
}

static void cut_on_listing(struct proxy *p, char *reply)
{
	str_set(&p->cut.listing, str_or_empty(reply));
}

/* Queries the stream of a line such as "0x5a40: ... be=b1 srv=t1 ... scf=[8,0h,fd=11] ...". */
static bool cut_stream_query(struct proxy *p, const char *line)
{
	const char *client = strstr(line, " scf=["),
		   *fd_text = client ? strstr(client, "fd=") : NULL;
	auto_free char *command = xasprintf("show sess 0x%llx\n", strtoull(line, NULL, 16));
	auto_close int fd = -1;

	p->cut.fd = fd_text ? (int)strtol(fd_text + strlen("fd="), NULL, 10) : -1;
	fd = client_socket(p, &p->cut.inode);
	return fd >= 0 && proxy_command_send(p, PROXY_ADMIN_SOCKET, command, cut_on_stream) == 0;
}

bool proxy_cut_step(struct proxy *p, const char *command)
{
	struct proxy_cut *c = &p->cut;
	auto_free char *wanted = NULL;
	const char *server;
	int n;

	if (strncmp(command, PROXY_END_SESSIONS, strlen(PROXY_END_SESSIONS)) != 0)
		return false;
	if (!c->listing)
		return proxy_command_send(p, PROXY_ADMIN_SOCKET, "show sess\n", cut_on_listing) ==
		       0;
	command += strlen(PROXY_END_SESSIONS);
	server = command + strcspn(command, "/") + 1;
	n = (int)strcspn(server, "\n");
	wanted = xasprintf(" be=%.*s srv=%.*s ", (int)(server - command) - 1, command, n, server);
	free(c->server);
	c->server = xasprintf(" server=%.*s ", n, server);
	for (const char *at; (at = strstr(c->listing + c->searched, wanted));) {
		const char *before = memrchr(c->listing, '\n', (size_t)(at - c->listing));

		c->searched = (size_t)(at - c->listing) + 1;
		if (cut_stream_query(p, before ? before + 1 : c->listing))
			return true;
	}
	c->searched = 0;
	return false;
}

void proxy_cut_forget(struct proxy *p)
{
	free(p->cut.listing);
	free(p->cut.server);
	p->cut = (struct proxy_cut){0};
}
