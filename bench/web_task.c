/*
 * The server task that bench/traffic.py sends traffic to.
 *
 * It listens on ports 80 to 87, answers each HTTP request with the time at which it started
 * listening (CLOCK_MONOTONIC, in nanoseconds) and discards other data. On SIGTERM it stops
 * listening at once and closes each connection after its next response. A request therefore fails
 * if a load balancer still sends it a new connection or breaks an existing one.
 */
#include <netinet/in.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#define PORT_FIRST 80
#define PORTS 8

enum kind { CONNECTION, LISTENER, SIGNALS };

static int events, listeners[PORTS], connections;
static long long since_ns;
static bool ending;

static int must(int rc, const char *what)
{
	if (rc >= 0)
		return rc;
	perror(what);
	exit(1);
}

static void watch(int fd, enum kind kind)
{
	struct epoll_event ev = {.events = EPOLLIN,
				 .data.u64 = (uint64_t)kind << 32 | (uint32_t)fd};

	must(epoll_ctl(events, EPOLL_CTL_ADD, fd, &ev), "epoll_ctl");
}

static int listen_on(int port)
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	int fd = must(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), "socket");

	must(bind(fd, (struct sockaddr *)&at, sizeof at), "bind");
	must(listen(fd, SOMAXCONN), "listen");
	watch(fd, LISTENER);
	return fd;
}

static void take_all(int listener)
{
	for (int fd; (fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0; connections++)
		watch(fd, CONNECTION);
}

/* Assumes that a request arrives in one read. Returns false if the connection should be closed. */
static bool answer(int fd)
{
	static char bytes[128 << 10];
	ssize_t n = read(fd, bytes, sizeof bytes);
	bool last;

	if (n <= 0 || bytes[n - 1] != '\n')
		return n > 0;
	bytes[n - 1] = '\0';
	last = ending || strstr(bytes, "Connection: close");
	n = snprintf(bytes, sizeof bytes, "HTTP/1.1 200 OK\r\n%sContent-Length: 20\r\n\r\n%20lld",
		     last ? "Connection: close\r\n" : "", since_ns);
	return send(fd, bytes, (size_t)n, MSG_NOSIGNAL) == n && !last;
}

static void handle(int fd, enum kind kind)
{
	if (kind == LISTENER) {
		take_all(fd);
	} else if (kind == SIGNALS) {
		ending = true;
		close(fd);
		for (int i = 0; i < PORTS; i++) {
			take_all(listeners[i]);
			close(listeners[i]);
		}
	} else if (!answer(fd)) {
		close(fd);
		connections--;
	}
}

int main(void)
{
	struct epoll_event ev;
	struct timespec now;
	sigset_t term;

	events = must(epoll_create1(EPOLL_CLOEXEC), "epoll_create1");
	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	sigprocmask(SIG_BLOCK, &term, NULL);
	watch(must(signalfd(-1, &term, SFD_CLOEXEC), "signalfd"), SIGNALS);
	for (int i = 0; i < PORTS; i++)
		listeners[i] = listen_on(PORT_FIRST + i);
	clock_gettime(CLOCK_MONOTONIC, &now);
	since_ns = now.tv_sec * 1000000000LL + now.tv_nsec;
	while (!ending || connections)
		if (epoll_wait(events, &ev, 1, -1) == 1)
			handle((int)(uint32_t)ev.data.u64, (enum kind)(ev.data.u64 >> 32));
	return 0;
}
