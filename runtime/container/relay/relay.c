/*
 * The relay's loop; see relay.h. Sockets are watched by edges, and any event of a connection moves
 * both of its directions as far as they go. The header is that of HAProxy's "The PROXY protocol".
 */
#include "runtime/container/relay/relay.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/addr.h"
#include "base/mem.h"

#define RELAY_ORIGINAL_DST 80 /* netfilter's socket option, the same for both families */
#define RELAY_EVENTS 64       /* of one turn, and as many new connections */
#define RELAY_PIECE (64u << 10)
#define RELAY_PIECES 8       /* of one direction, before others have their turn */
#define RELAY_IDLE_S 60      /* until a silent peer is asked whether it is there */
#define RELAY_LINGER_MS 1000 /* without progress, after the container's end */

enum relay_side { RELAY_CLIENT, RELAY_PROGRAM };

/* An event's key is one of these, or twice a connection's index plus its side. */
#define RELAY_KEY_LISTENER UINT32_MAX
#define RELAY_KEY_END (UINT32_MAX - 1)

struct relay_header {
	uint8_t signature[12];
	uint8_t command, transport;
	uint16_t length;       /* of `addresses`, in network order */
	uint8_t addresses[36]; /* source, destination, and their ports */
};

struct relayed {
	int fd[2];     /* by side; the client's is -1 in a free one */
	bool ended[2]; /* nothing more is taken from that side */
	bool greeted;  /* the program has the header */
	struct relay_header header;
	struct relayed *next_free;
};

struct relay {
	int poll, listener;
	uint16_t port;
	bool knocked; /* the backlog may not be empty */
	bool ending;
	struct relayed *v, *free;
	size_t most, touched, open; /* of `v` */
};

struct relay_address {
	struct net_ip ip;
	uint16_t port;
};

static void relay_header_make(const struct relay_address *from, const struct relay_address *to,
			      struct relay_header *ret)
{
	const uint16_t ports[] = {htons(from->port), htons(to->port)};
	size_t n = net_ip_size(from->ip.family);

	*ret = (struct relay_header){
		.signature = {'\r', '\n', '\r', '\n', 0, '\r', '\n', 'Q', 'U', 'I', 'T', '\n'},
		.command = 0x21,                                       /* version 2, PROXY */
		.transport = from->ip.family == AF_INET ? 0x11 : 0x21, /* TCP */
		.length = htons((uint16_t)(2 * n + sizeof ports)),
	};
	memcpy(ret->addresses, from->ip.b, n);
	memcpy(ret->addresses + n, to->ip.b, n);
	memcpy(ret->addresses + 2 * n, ports, sizeof ports);
}

/* A listener of both families shows clients of IPv4 as ::ffff:A.B.C.D. */
static struct relay_address relay_address_of(const struct sockaddr_storage *sa)
{
	static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
	struct relay_address a = {0};
	const uint8_t *b = a.ip.b;

	(void)net_ip_from_sockaddr((const struct sockaddr *)sa, &a.ip, &a.port);
	if (memcmp(b, mapped, sizeof mapped) == 0)
		return (struct relay_address){{AF_INET, {b[12], b[13], b[14], b[15]}}, a.port};
	return a;
}

/* With EPOLL_CTL_MOD, a socket that is ready still is told of again. */
static int relayed_watch(const struct relay *r, const struct relayed *c, int side, int op)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET,
				    .data.u32 = (uint32_t)(2 * (c - r->v) + side)};

	return epoll_ctl(r->poll, op, c->fd[side], &event);
}

/* Only a good end takes back the reset that relay_socket_tune() has asked for. */
static void relayed_close(struct relay *r, struct relayed *c, bool failed)
{
	const struct linger orderly = {0};

	for (int side = 0; side < 2 && c->fd[side] >= 0; side++) {
		if (!failed)
			(void)setsockopt(c->fd[side], SOL_SOCKET, SO_LINGER, &orderly,
					 sizeof orderly);
		close(TAKE_FD(c->fd[side]));
	}
	c->next_free = r->free;
	r->free = c;
	r->open--;
}

/*
 * False if that side's error ends the connection. EPIPE comes from a side that has closed in good
 * order: it takes nothing more, but all that it sent is still owed to the other.
 */
static bool relayed_bears(struct relayed *c, int side, int error)
{
	if (error == EPIPE)
		c->ended[!side] = true;
	return error == EPIPE || error == EAGAIN || error == 0;
}

/* One direction. Bytes stay in the kernel until the other side has taken them. False: it failed. */
static bool relayed_pass(const struct relay *r, struct relayed *c, int from)
{
	static uint8_t piece[RELAY_PIECE];

	if (c->ended[from])
		return true;
	for (int i = 0; i < RELAY_PIECES; i++) {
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
			return relayed_bears(c, !from, errno);
		if (recv(c->fd[from], piece, (size_t)n, MSG_TRUNC) != n)
			return false;
	}
	return relayed_watch(r, c, from, EPOLL_CTL_MOD) == 0;
}

/* False: it failed. */
static bool relayed_move(const struct relay *r, struct relayed *c)
{
	if (!c->greeted) {
		size_t n = offsetof(struct relay_header, addresses) + ntohs(c->header.length);
		ssize_t sent = send(c->fd[RELAY_PROGRAM], &c->header, n, MSG_NOSIGNAL);

		if (sent != (ssize_t)n)
			return sent < 0 && errno == EAGAIN; /* it is not connected yet */
		c->greeted = true;
	}
	return relayed_pass(r, c, RELAY_PROGRAM) && relayed_pass(r, c, RELAY_CLIENT);
}

static void relayed_event(struct relay *r, struct relayed *c, int side, uint32_t events)
{
	int error = 0;
	bool well;

	if (c->fd[RELAY_CLIENT] < 0) /* closed earlier in this turn */
		return;
	well = relayed_move(r, c);
	if (events & EPOLLERR)
		(void)getsockopt(c->fd[side], SOL_SOCKET, SO_ERROR, &error,
				 &(socklen_t){sizeof error});
	if (!well || !relayed_bears(c, side, error))
		relayed_close(r, c, true);
	else if (c->ended[RELAY_PROGRAM] && (c->ended[RELAY_CLIENT] || r->ending))
		relayed_close(r, c, false);
}

/*
 * Probes find a client that has vanished, and a program that has closed both directions. A close is
 * a reset, also when the relay is killed, so that nobody takes what was cut off for whole.
 */
static void relay_socket_tune(int fd)
{
	const int on = 1, idle = RELAY_IDLE_S;
	const struct linger reset = {.l_onoff = 1};

	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

static bool relayed_dial(const struct relay *r, struct relayed *c,
			 const struct sockaddr_storage *client)
{
	struct relay_address from = relay_address_of(client), to;
	struct sockaddr_storage meant = {0};
	socklen_t n = sizeof meant;

	if (getsockopt(c->fd[RELAY_CLIENT], from.ip.family == AF_INET ? SOL_IP : SOL_IPV6,
		       RELAY_ORIGINAL_DST, &meant, &n) < 0)
		return false;
	to = relay_address_of(&meant);
	if (to.port == r->port) /* it would dial itself without end */
		return false;
	relay_header_make(&from, &to, &c->header);
	c->fd[RELAY_PROGRAM] = socket(to.ip.family, SOCK_STREAM | SOCK_NONBLOCK, 0);
	if (c->fd[RELAY_PROGRAM] < 0)
		return false;
	relay_socket_tune(c->fd[RELAY_PROGRAM]);
	if (connect(c->fd[RELAY_PROGRAM], (struct sockaddr *)&meant, n) < 0 && errno != EINPROGRESS)
		return false;
	return relayed_watch(r, c, RELAY_CLIENT, EPOLL_CTL_ADD) == 0 &&
	       relayed_watch(r, c, RELAY_PROGRAM, EPOLL_CTL_ADD) == 0;
}

static bool relay_may_accept(const struct relay *r)
{
	return r->knocked && !r->ending && r->open < r->most;
}

static void relay_accept(struct relay *r)
{
	struct sockaddr_storage client = {0};
	int fd = accept4(r->listener, (struct sockaddr *)&client, &(socklen_t){sizeof client},
			 SOCK_NONBLOCK);
	struct relayed *c;

	if (fd < 0) {
		r->knocked = errno == ECONNABORTED;
		return;
	}
	c = r->free ? r->free : &r->v[r->touched++];
	r->free = c->next_free;
	r->open++;
	*c = (struct relayed){.fd = {fd, -1}};
	if (!relayed_dial(r, c, &client))
		relayed_close(r, c, true);
}

static void relay_end_begin(struct relay *r)
{
	r->ending = true;
	for (size_t i = 0; i < r->touched; i++)
		relayed_event(r, &r->v[i], RELAY_PROGRAM, 0);
}

/* False: it was the last. */
static bool relay_turn(struct relay *r)
{
	struct epoll_event events[RELAY_EVENTS];
	int patience = r->ending ? RELAY_LINGER_MS : -1;
	int n = epoll_wait(r->poll, events, RELAY_EVENTS, relay_may_accept(r) ? 0 : patience);

	if (n < 0)
		return errno == EINTR;
	for (int i = 0; i < n; i++) {
		uint32_t key = events[i].data.u32;

		if (key == RELAY_KEY_LISTENER)
			r->knocked = true;
		else if (key == RELAY_KEY_END)
			relay_end_begin(r);
		else
			relayed_event(r, &r->v[key / 2], (int)(key % 2), events[i].events);
	}
	/* Last, so that no event above meets another connection in the place of its own. */
	for (int i = 0; i < RELAY_EVENTS && relay_may_accept(r); i++)
		relay_accept(r);
	return !r->ending || (n > 0 && r->open > 0);
}

void relay_serve(int listener, uint16_t port, int pidfd, size_t most)
{
	struct epoll_event knock = {.events = EPOLLIN | EPOLLET, .data.u32 = RELAY_KEY_LISTENER};
	struct epoll_event end = {.events = EPOLLIN | EPOLLONESHOT, .data.u32 = RELAY_KEY_END};
	auto_free struct relayed *v = xcalloc(most, sizeof *v);
	auto_close int poll = epoll_create1(0);
	struct relay r = {.poll = poll, .listener = listener, .port = port, .v = v, .most = most};

	relay_socket_tune(listener); /* clients' sockets inherit it */
	if (poll < 0 || epoll_ctl(poll, EPOLL_CTL_ADD, listener, &knock) < 0 ||
	    epoll_ctl(poll, EPOLL_CTL_ADD, pidfd, &end) < 0)
		return;
	while (relay_turn(&r))
		continue;
}
