/*
 * A server task for load balancing tests.
 *
 * It listens on TCP and UDP ports 80 and 81. It replies to each line with its hostname, the
 * client's address, the port and the length of the line, padded to that length.
 */
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define FDS_MAX 16384

static struct {
	enum { CONNECTION, LISTENER, DATAGRAMS } kind;
	int port, got;
	struct sockaddr_in6 client;
} sockets[FDS_MAX];
static char name[64], bytes[1 << 20];
static int events;

static void watch(int fd)
{
	struct epoll_event ev = {.events = EPOLLIN, .data.fd = fd};

	if (fd >= FDS_MAX || epoll_ctl(events, EPOLL_CTL_ADD, fd, &ev) < 0)
		exit(1);
}

static void serve(int type, int port)
{
	struct sockaddr_in6 at = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
	int fd = socket(AF_INET6, type, 0);

	if (bind(fd, (struct sockaddr *)&at, sizeof at) < 0)
		exit(1);
	watch(fd);
	sockets[fd].kind = listen(fd, 4096) == 0 ? LISTENER : DATAGRAMS;
	sockets[fd].port = port;
}

static void take(int listener)
{
	struct sockaddr_in6 client;
	socklen_t len = sizeof client;
	int fd = accept(listener, (struct sockaddr *)&client, &len);

	watch(fd);
	sockets[fd].port = sockets[listener].port;
	sockets[fd].client = client;
	sockets[fd].got = 0;
}

static void answer(int fd)
{
	struct sockaddr *from =
		sockets[fd].kind == DATAGRAMS ? (struct sockaddr *)&sockets[fd].client : NULL;
	socklen_t len = from ? sizeof sockets[fd].client : 0;
	ssize_t n = recvfrom(fd, bytes, sizeof bytes, 0, from, &len);
	char client[INET6_ADDRSTRLEN];

	if (n <= 0 && !from)
		close(fd);
	if (n <= 0)
		return;
	sockets[fd].got += (int)n;
	if (bytes[n - 1] != '\n')
		return;
	inet_ntop(AF_INET6, &sockets[fd].client.sin6_addr, client, sizeof client);
	(void)snprintf(bytes, sizeof bytes, "%s %s %d %*d\n", name, client, sockets[fd].port,
		       sockets[fd].got, sockets[fd].got);
	sendto(fd, bytes, strlen(bytes), MSG_NOSIGNAL, from, len);
	sockets[fd].got = 0;
}

int main(void)
{
	struct epoll_event ev;

	signal(SIGTERM, _exit);
	gethostname(name, sizeof name - 1);
	events = epoll_create1(0);
	for (int port = 81; port >= 80; port--) {
		serve(SOCK_DGRAM, port);
		serve(SOCK_STREAM, port);
	}
	for (;;) {
		if (epoll_wait(events, &ev, 1, -1) < 1)
			continue;
		if (sockets[ev.data.fd].kind == LISTENER)
			take(ev.data.fd);
		else
			answer(ev.data.fd);
	}
}
