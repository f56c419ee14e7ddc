/*
 * A TCP relay. See pump.h.
 *
 * Sockets are edge-triggered, so every event on a connection forwards as much as possible in both
 * directions.
 */
#include "base/pump.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/mem.h"

#define PUMP_EVENTS 16 /* events, and new connections, per iteration */
#define PUMP_PIECE (64u << 10)
#define PUMP_IDLE_S 60 /* idle time before TCP keepalive probes start */

enum pump_side { PUMP_CLIENT, PUMP_PROGRAM };

/* An event's key is one of these, or twice a connection's index plus its side. */
#define PUMP_KEY_LISTENER UINT32_MAX
#define PUMP_KEY_END (UINT32_MAX - 1)

struct connection {
	int fd[2];     /* indexed by side; the client's is -1 in a free slot */
	bool ended[2]; /* nothing more is read from this side */
	bool greeted;  /* the greeting has been sent upstream */
	struct pump_greeting greeting;
	struct connection *next_free;
};

struct pump {
	struct pump_config config;
	int poll;
	bool backlog; /* the listener's backlog may hold connections */
	bool ending;
	struct connection *v, *free;
	size_t touched, open; /* slots of `v` ever used, and in use now */
};

/* EPOLL_CTL_MOD re-arms the edge, so a socket that is still ready is reported again. */
static int connection_watch(const struct pump *p, const struct connection *c, int side, int op)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET,
				    .data.u32 = (uint32_t)(2 * (c - p->v) + side)};

	return epoll_ctl(p->poll, op, c->fd[side], &event);
}

/* pump_socket_tune() makes close() send a reset. Only a clean close undoes that. */
static void connection_close(struct pump *p, struct connection *c, bool failed)
{
	const struct linger orderly = {0};

	for (int side = 0; side < 2 && c->fd[side] >= 0; side++) {
		if (!failed)
			(void)setsockopt(c->fd[side], SOL_SOCKET, SO_LINGER, &orderly,
					 sizeof orderly);
		close(TAKE_FD(c->fd[side]));
	}
	c->next_free = p->free;
	p->free = c;
	p->open--;
}

/*
 * Returns false if an error on `side` is fatal for the connection. EPIPE is not: that side has
 * closed cleanly and accepts no more data, but what it sent must still be delivered.
 */
static bool connection_survives(struct connection *c, int side, int error)
{
	if (error == EPIPE)
		c->ended[!side] = true;
	return error == EPIPE || error == EAGAIN || error == 0;
}

/* Forwards one direction. Data stays in the kernel until it is sent. Returns false on failure. */
static bool connection_forward(const struct pump *p, struct connection *c, int from)
{
	static uint8_t piece[PUMP_PIECE];

	if (c->ended[from])
		return true;
	for (unsigned i = 0; i < p->config.pieces; i++) {
		ssize_t n = recv(c->fd[from], piece, sizeof piece, MSG_PEEK);

		if (n < 0)
			return errno == EAGAIN;
		if (n == 0) {
			c->ended[from] = true;
			(void)shutdown(c->fd[!from], SHUT_WR);
			return true;
		}
		n = send(c->fd[!from], piece, (size_t)n, MSG_NOSIGNAL);
		if (n < 0)
			return connection_survives(c, !from, errno);
		if (recv(c->fd[from], piece, (size_t)n, MSG_TRUNC) != n)
			return false;
	}
	return connection_watch(p, c, from, EPOLL_CTL_MOD) == 0;
}

/* Sends the greeting and forwards both directions. Returns false on failure. */
static bool connection_transfer(const struct pump *p, struct connection *c)
{
	if (!c->greeted) {
		/*
		 * Send even an empty greeting, to wait for the connection: shutdown() would abort
		 * the connect.
		 */
		ssize_t sent =
			send(c->fd[PUMP_PROGRAM], c->greeting.bytes, c->greeting.n, MSG_NOSIGNAL);

		if (sent != c->greeting.n)
			return sent < 0 && errno == EAGAIN; /* not connected yet */
		c->greeted = true;
	}
	return connection_forward(p, c, PUMP_PROGRAM) && connection_forward(p, c, PUMP_CLIENT);
}

static void connection_event(struct pump *p, struct connection *c, int side, uint32_t events)
{
	int error = 0;
	bool ok;

	if (c->fd[PUMP_CLIENT] < 0) /* closed earlier in this iteration */
		return;
	ok = connection_transfer(p, c);
	if (events & EPOLLERR)
		(void)getsockopt(c->fd[side], SOL_SOCKET, SO_ERROR, &error,
				 &(socklen_t){sizeof error});
	if (!ok || !connection_survives(c, side, error))
		connection_close(p, c, true);
	else if (c->ended[PUMP_PROGRAM] && (c->ended[PUMP_CLIENT] || p->ending))
		connection_close(p, c, false);
}

/*
 * Keepalive detects a vanished client, and an upstream that has closed both directions. Closing
 * sends a reset, even if this process is killed, so that no peer mistakes truncated data for a
 * complete stream.
 */
void pump_socket_tune(int fd)
{
	const int on = 1, idle = PUMP_IDLE_S;
	const struct linger reset = {.l_onoff = 1};

	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

static bool connection_dial(const struct pump *p, struct connection *c,
			    const struct sockaddr_storage *from)
{
	c->fd[PUMP_PROGRAM] = p->config.dial(p->config.arg, c->fd[PUMP_CLIENT], from, &c->greeting);
	if (c->fd[PUMP_PROGRAM] < 0)
		return false;
	pump_socket_tune(c->fd[PUMP_PROGRAM]);
	return connection_watch(p, c, PUMP_CLIENT, EPOLL_CTL_ADD) == 0 &&
	       connection_watch(p, c, PUMP_PROGRAM, EPOLL_CTL_ADD) == 0;
}

static int pump_listener_watch(const struct pump *p, int op)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.u32 = PUMP_KEY_LISTENER};

	return epoll_ctl(p->poll, op, p->config.listener, &event);
}

static bool pump_may_accept(const struct pump *p)
{
	return p->backlog && !p->ending && p->open < p->config.max_connections;
}

static void pump_accept(struct pump *p)
{
	struct sockaddr_storage from = {0};
	int fd = accept4(p->config.listener, (struct sockaddr *)&from, &(socklen_t){sizeof from},
			 SOCK_NONBLOCK | SOCK_CLOEXEC);
	struct connection *c;

	if (fd < 0) {
		p->backlog = errno == ECONNABORTED;
		return;
	}
	c = p->free ? p->free : &p->v[p->touched++];
	p->free = p->free ? c->next_free : NULL;
	p->open++;
	*c = (struct connection){.fd = {fd, -1}};
	if (!connection_dial(p, c, &from))
		connection_close(p, c, true);
}

void pump_end(struct pump *p)
{
	p->ending = true;
	(void)pump_listener_watch(p, EPOLL_CTL_DEL);
	for (size_t i = 0; i < p->touched; i++)
		connection_event(p, &p->v[i], PUMP_PROGRAM, 0);
}

bool pump_turn(struct pump *p, int wait_ms)
{
	struct epoll_event events[PUMP_EVENTS];
	int n;

	while ((n = epoll_wait(p->poll, events, PUMP_EVENTS, wait_ms)) < 0 && errno == EINTR)
		continue;
	for (int i = 0; i < n; i++) {
		uint32_t key = events[i].data.u32;

		if (key == PUMP_KEY_LISTENER)
			p->backlog = true;
		else if (key == PUMP_KEY_END)
			pump_end(p);
		else
			connection_event(p, &p->v[key / 2], (int)(key % 2), events[i].events);
	}
	/* Accept last, so that none of the events above applies to a reused slot. */
	for (int i = 0; i < PUMP_EVENTS && pump_may_accept(p); i++)
		pump_accept(p);
	if (pump_may_accept(p))
		(void)pump_listener_watch(p, EPOLL_CTL_MOD);
	return n > 0;
}

int pump_new(const struct pump_config *config, struct pump **ret)
{
	struct epoll_event end = {.events = EPOLLIN | EPOLLONESHOT, .data.u32 = PUMP_KEY_END};
	auto_close int poll = epoll_create1(EPOLL_CLOEXEC);
	struct pump made = {.config = *config, .poll = poll};

	if (poll < 0 || pump_listener_watch(&made, EPOLL_CTL_ADD) < 0 ||
	    (config->end >= 0 && epoll_ctl(poll, EPOLL_CTL_ADD, config->end, &end) < 0))
		return -errno;
	pump_socket_tune(config->listener); /* accepted sockets inherit these options */
	made.poll = TAKE_FD(poll);
	/* The slots are not cleared, so that unused ones take no physical memory. */
	made.v = xreallocarray(NULL, config->max_connections, sizeof *made.v);
	*ret = xmemdup(&made, sizeof made);
	return 0;
}

void pump_free(struct pump *p)
{
	if (!p)
		return;
	for (size_t i = 0; i < p->touched; i++)
		if (p->v[i].fd[PUMP_CLIENT] >= 0)
			connection_close(p, &p->v[i], true);
	close(p->poll);
	free(p->v);
	free(p);
}

int pump_fd(const struct pump *p)
{
	return p->poll;
}

size_t pump_connections(const struct pump *p)
{
	return p->open;
}

bool pump_is_ending(const struct pump *p)
{
	return p->ending;
}
