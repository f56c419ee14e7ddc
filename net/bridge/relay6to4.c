/*
 * The IPv6-to-IPv4 port relay.
 *
 * Each UDP client gets a flow with its own socket, which identifies the replies to it. Events are
 * fetched one at a time, so a handler may free objects that later events would have referred to.
 */
#include "net/bridge/relay6to4.h"

#include <fcntl.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <uthash.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/pump.h"

#define RELAY6TO4_TURN_NS NS_PER_MS /* time budget of net_relay6to4_set_turn() */
#define RELAY6TO4_DATAGRAM 65535
/* Descriptors budgeted per unit of the client limit: a TCP client uses 2 and a UDP client 1. */
#define RELAY6TO4_FILES_SHARE 4

/* The handler that an epoll event points to. */
struct relay6to4_source {
	void (*ready)(struct relay6to4_source *s);
};

struct relay6to4_ends {
	struct sockaddr_in6 client;
	struct in6_addr
		original_dst; /* the host address that the client used; replies come from it */
};

struct relay6to4_flow {
	struct relay6to4_source source;
	struct relay6to4_ends ends;
	struct net_relay6to4 *relay6to4;
	struct net_ip to; /* the address that `fd` is connected to */
	int fd;
	uint64_t used_ms;
	struct relay6to4_flow *prev, *next;
	UT_hash_handle hh;
};

struct net_relay6to4 {
	struct relay6to4_source source;
	struct net_relay6to4_set *all;
	int fd;
	uint16_t to_port;
	net_relay6to4_find *find;
	void *arg;
	struct pump *pump;            /* TCP only; NULL until the first client */
	size_t counted;               /* this relay's part of all->connections */
	uint64_t moved_ms;            /* when the pump last made progress */
	struct relay6to4_flow *flows; /* UDP only; hashed by `ends` */
	struct net_relay6to4 *prev, *next;
};

struct net_relay6to4_set {
	struct relay6to4_source tick;
	int poll, timer;
	size_t connections, flow_count, most; /* `most` limits each of the two counts */
	struct relay6to4_flow *flows;         /* least recently used first */
	struct net_relay6to4 *ending;
	bool ticking;
	uint8_t datagram[RELAY6TO4_DATAGRAM];
};

static int relay6to4_watch(const struct net_relay6to4_set *all, int op, int fd,
			   struct relay6to4_source *s)
{
	return epoll_ctl(all->poll, op, fd, &(struct epoll_event){EPOLLIN, {.ptr = s}});
}

/* Arms the timer if there are flows or draining relays that may expire. */
static void relay6to4_tick_soon(struct net_relay6to4_set *all)
{
	const struct itimerspec once = {
		.it_value = {PUMP_LINGER_MS / 1000, PUMP_LINGER_MS % 1000 * NS_PER_MS}};

	if (!all->ticking && (all->flows || all->ending))
		all->ticking = timerfd_settime(all->timer, 0, &once, NULL) == 0;
}

/* Returns a non-blocking socket that is connecting to the container, or -1. */
static int relay6to4_dial(const struct net_relay6to4_target *to, uint16_t port, int type)
{
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&to->ip, port, &at);
	auto_close int fd = socket(to->ip.family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, to->device, sizeof to->device) < 0 ||
	    (connect(fd, (struct sockaddr *)&at, n) < 0 && errno != EINPROGRESS))
		return -1;
	return TAKE_FD(fd);
}

static bool relay6to4_find(const struct net_relay6to4 *x, int arrival,
			   struct net_relay6to4_target *ret)
{
	struct ifreq link = {.ifr_ifindex = arrival};

	return ioctl(x->fd, SIOCGIFNAME, &link) == 0 && x->find(x->arg, link.ifr_name, ret);
}

/* ---- TCP ---- */

static void relay6to4_count(struct net_relay6to4 *x, size_t connections)
{
	x->all->connections += connections - x->counted;
	x->counted = connections;
}

static int relay6to4_stream_dial(void *arg, int client, const struct sockaddr_storage *from,
				 struct pump_greeting *ret)
{
	struct net_relay6to4 *x = arg;
	struct net_relay6to4_target to;
	int arrival = 0;

	/* For a TCP socket, Linux keeps the interface of the handshake in this option. */
	(void)getsockopt(client, IPPROTO_IPV6, IPV6_MULTICAST_IF, &arrival,
			 &(socklen_t){sizeof arrival});
	relay6to4_count(x, pump_connections(x->pump));
	if (x->all->connections > x->all->most || !relay6to4_find(x, arrival, &to))
		return -1;
	return relay6to4_dial(&to, x->to_port, SOCK_STREAM);
}

static void relay6to4_stream_ready(struct relay6to4_source *s)
{
	struct net_relay6to4 *x = container_of(s, struct net_relay6to4, source);

	if (pump_turn(x->pump, 0))
		x->moved_ms = clock_mono_ms();
	relay6to4_count(x, pump_connections(x->pump));
}

/* Creates the pump for the first client, because most ports never get one over IPv6. */
static void relay6to4_listener_ready(struct relay6to4_source *s)
{
	struct net_relay6to4 *x = container_of(s, struct net_relay6to4, source);
	/* Allow one extra, so that a client over the limit is refused instead of left waiting. */
	const struct pump_config config = {.listener = x->fd,
					   .end = -1,
					   .max_connections = x->all->most + 1,
					   .pieces = 1,
					   .dial = relay6to4_stream_dial,
					   .arg = x};

	if (pump_new(&config, &x->pump) < 0 ||
	    relay6to4_watch(x->all, EPOLL_CTL_ADD, pump_fd(x->pump), s) < 0) {
		pump_free(TAKE_PTR(x->pump)); /* the next client tries again */
		return;
	}
	(void)relay6to4_watch(x->all, EPOLL_CTL_DEL, x->fd, NULL);
	s->ready = relay6to4_stream_ready;
}

static int relay6to4_stream_begin(struct net_relay6to4 *x)
{
	struct epoll_event event = {EPOLLIN | EPOLLET, {.ptr = &x->source}};

	x->source.ready = relay6to4_listener_ready;
	pump_socket_tune(x->fd);
	/* Connections inherit SO_REUSEADDR, so their TIME_WAIT does not block the next bind. */
	if (setsockopt(x->fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 ||
	    listen(x->fd, SOMAXCONN) < 0 ||
	    epoll_ctl(x->all->poll, EPOLL_CTL_ADD, x->fd, &event) < 0)
		return -errno;
	return 0;
}

static void relay6to4_stream_free(struct net_relay6to4 *x)
{
	(void)relay6to4_watch(x->all, EPOLL_CTL_DEL, pump_fd(x->pump), NULL);
	relay6to4_count(x, 0);
	DL_DELETE(x->all->ending, x);
	pump_free(x->pump);
	free(x);
}

/* ---- UDP ---- */

/* One datagram between a client and the port. */
struct relay6to4_message {
	struct msghdr header;
	struct iovec bytes;
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
};

static void relay6to4_message_init(struct relay6to4_message *m, struct sockaddr_in6 *client,
				   struct iovec bytes)
{
	*m = (struct relay6to4_message){.header = {.msg_name = client,
						   .msg_namelen = sizeof *client,
						   .msg_iov = &m->bytes,
						   .msg_iovlen = 1,
						   .msg_control = m->control,
						   .msg_controllen = sizeof m->control},
					.bytes = bytes};
}

static void relay6to4_flow_free(struct relay6to4_flow *f)
{
	struct net_relay6to4_set *all = f->relay6to4->all;

	(void)relay6to4_watch(all, EPOLL_CTL_DEL, f->fd, NULL);
	close(f->fd);
	HASH_DEL(f->relay6to4->flows, f);
	DL_DELETE(all->flows, f);
	all->flow_count--;
	free(f);
}

static void relay6to4_flow_used(struct relay6to4_flow *f)
{
	f->used_ms = clock_mono_ms();
	DL_DELETE(f->relay6to4->all->flows, f);
	DL_APPEND(f->relay6to4->all->flows, f);
}

static void relay6to4_flow_ready(struct relay6to4_source *s)
{
	struct relay6to4_flow *f = container_of(s, struct relay6to4_flow, source);
	const struct in6_pktinfo from = {.ipi6_addr = f->ends.original_dst};
	uint8_t *datagram = f->relay6to4->all->datagram;
	ssize_t n = recv(f->fd, datagram, RELAY6TO4_DATAGRAM, 0);
	struct relay6to4_message m;
	struct cmsghdr *control = (struct cmsghdr *)m.control;

	if (n < 0) {
		if (errno != EAGAIN) /* nothing listens in the container */
			relay6to4_flow_free(f);
		return;
	}
	relay6to4_message_init(&m, &f->ends.client, (struct iovec){datagram, (size_t)n});
	*control = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof from),
				    .cmsg_level = IPPROTO_IPV6,
				    .cmsg_type = IPV6_PKTINFO};
	memcpy(CMSG_DATA(control), &from, sizeof from);
	(void)sendmsg(f->relay6to4->fd, &m.header, 0);
	relay6to4_flow_used(f);
}

/* Returns NULL if it cannot connect. At the limit, evicts the least recently used flow. */
static struct relay6to4_flow *relay6to4_flow_new(struct net_relay6to4 *x,
						 const struct relay6to4_ends *ends,
						 const struct net_relay6to4_target *to)
{
	struct net_relay6to4_set *all = x->all;
	auto_close int fd = relay6to4_dial(to, x->to_port, SOCK_DGRAM);
	struct relay6to4_flow *f = xcalloc(1, sizeof *f);

	if (fd < 0 || relay6to4_watch(all, EPOLL_CTL_ADD, fd, &f->source) < 0) {
		free(f);
		return NULL;
	}
	if (all->flow_count == all->most)
		relay6to4_flow_free(all->flows);
	*f = (struct relay6to4_flow){.source.ready = relay6to4_flow_ready,
				     .ends = *ends,
				     .relay6to4 = x,
				     .to = to->ip,
				     .fd = TAKE_FD(fd)};
	HASH_ADD(hh, x->flows, ends, sizeof f->ends, f);
	DL_APPEND(all->flows, f);
	all->flow_count++;
	relay6to4_tick_soon(all);
	return f;
}

static void relay6to4_datagram_ready(struct relay6to4_source *s)
{
	struct net_relay6to4 *x = container_of(s, struct net_relay6to4, source);
	struct relay6to4_ends ends = {0};
	struct net_relay6to4_target target;
	struct in6_pktinfo to;
	struct relay6to4_message m;
	struct relay6to4_flow *f;
	ssize_t n;

	relay6to4_message_init(&m, &ends.client,
			       (struct iovec){x->all->datagram, RELAY6TO4_DATAGRAM});
	n = recvmsg(x->fd, &m.header, 0);
	if (n < 0 || m.header.msg_controllen < CMSG_LEN(sizeof to))
		return;
	memcpy(&to, CMSG_DATA((struct cmsghdr *)m.control), sizeof to);
	if (IN6_IS_ADDR_MULTICAST(&to.ipi6_addr) ||
	    !relay6to4_find(x, (int)to.ipi6_ifindex, &target))
		return;
	ends.original_dst = to.ipi6_addr;
	HASH_FIND(hh, x->flows, &ends, sizeof ends, f);
	if (f && !net_ip_equal(&f->to, &target.ip)) /* the container's address has changed */
		relay6to4_flow_free(TAKE_PTR(f));
	if (!f)
		f = relay6to4_flow_new(x, &ends, &target);
	if (!f)
		return;
	if (send(f->fd, x->all->datagram, (size_t)n, 0) < 0 && errno != EAGAIN && errno != EMSGSIZE)
		relay6to4_flow_free(f);
	else
		relay6to4_flow_used(f);
}

static int relay6to4_datagram_begin(struct net_relay6to4 *x)
{
	x->source.ready = relay6to4_datagram_ready;
	if (setsockopt(x->fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &(int){1}, sizeof(int)) < 0 ||
	    relay6to4_watch(x->all, EPOLL_CTL_ADD, x->fd, &x->source) < 0)
		return -errno;
	return 0;
}

/* ---- One relay ---- */

int net_relay6to4_begin(struct net_relay6to4_set *all, int fd, const struct net_port *port,
			net_relay6to4_find *find, void *arg, struct net_relay6to4 **ret,
			struct err *e)
{
	struct net_relay6to4 *x = xcalloc(1, sizeof *x);
	int rc = fcntl(fd, F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;

	*x = (struct net_relay6to4){
		.all = all, .fd = fd, .to_port = port->to_port, .find = find, .arg = arg};
	if (rc == 0)
		rc = port->protocol == NET_PORT_TCP ? relay6to4_stream_begin(x)
						    : relay6to4_datagram_begin(x);
	if (rc < 0) {
		free(x);
		return err_code(e, rc, "cannot relay port %u/%s from IPv6 to IPv4", port->host_port,
				net_port_protocol_name(port->protocol));
	}
	*ret = x;
	return 0;
}

void net_relay6to4_end(struct net_relay6to4 *x)
{
	struct relay6to4_flow *f, *next;

	if (!x)
		return;
	if (x->pump) {
		pump_end(x->pump);
		relay6to4_count(x, pump_connections(x->pump));
		x->moved_ms = clock_mono_ms();
		DL_APPEND(x->all->ending, x);
		relay6to4_tick_soon(x->all);
		return;
	}
	HASH_ITER (hh, x->flows, f, next)
		relay6to4_flow_free(f);
	(void)relay6to4_watch(x->all, EPOLL_CTL_DEL, x->fd, NULL);
	free(x);
}

/* ---- The set of relays ---- */

static void relay6to4_tick(struct relay6to4_source *s)
{
	struct net_relay6to4_set *all = container_of(s, struct net_relay6to4_set, tick);
	uint64_t now = clock_mono_ms(), ticks;
	struct net_relay6to4 *x, *next_x;
	struct relay6to4_flow *f, *next_f;

	if (read(all->timer, &ticks, sizeof ticks) < 0)
		return;
	DL_FOREACH_SAFE (all->ending, x, next_x)
		if (!x->counted || now - x->moved_ms >= PUMP_LINGER_MS)
			relay6to4_stream_free(x);
	DL_FOREACH_SAFE (all->flows, f, next_f) {
		if (now - f->used_ms < LIMIT_RELAY6TO4_IDLE_MS)
			break;
		relay6to4_flow_free(f);
	}
	all->ticking = false;
	relay6to4_tick_soon(all);
}

int net_relay6to4_set_new(struct net_relay6to4_set **ret, struct err *e)
{
	struct net_relay6to4_set *all = xcalloc(1, sizeof *all);
	struct rlimit files = {0};

	(void)getrlimit(RLIMIT_NOFILE, &files);
	all->most = MIN_OF(files.rlim_cur / RELAY6TO4_FILES_SHARE, (rlim_t)LIMIT_RELAY6TO4_CLIENTS);
	all->tick.ready = relay6to4_tick;
	all->poll = epoll_create1(EPOLL_CLOEXEC);
	all->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (all->poll < 0 || all->timer < 0 ||
	    relay6to4_watch(all, EPOLL_CTL_ADD, all->timer, &all->tick) < 0) {
		int rc = err_sys(e, "cannot set up the IPv6 port relay");

		net_relay6to4_set_free(all);
		return rc;
	}
	*ret = all;
	return 0;
}

void net_relay6to4_set_free(struct net_relay6to4_set *all)
{
	struct net_relay6to4 *x, *next;

	if (!all)
		return;
	DL_FOREACH_SAFE (all->ending, x, next)
		relay6to4_stream_free(x);
	fd_close_at(&all->timer);
	fd_close_at(&all->poll);
	free(all);
}

int net_relay6to4_set_fd(const struct net_relay6to4_set *all)
{
	return all->poll;
}

void net_relay6to4_set_turn(struct net_relay6to4_set *all)
{
	const int64_t end = clock_mono_ns() + RELAY6TO4_TURN_NS;
	struct epoll_event event;

	while (epoll_wait(all->poll, &event, 1, 0) == 1) {
		struct relay6to4_source *s = event.data.ptr;

		s->ready(s);
		if (clock_mono_ns() >= end)
			return;
	}
}
