/*
 * Replacements for libuv's TCP handles, on the simulated network.
 *
 * A socket's loop identifies its host. A host that is off or partitioned does not respond to a
 * connection attempt, and one without a listener refuses it.
 */
#include "sim/daemon/socket.h"

#include <arpa/inet.h>
#include <string.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "sim/daemon/host.h"

#define DIAL_AGAIN_US (1000 * SIM_MS)
#define FD_BASE (1 << 24) /* fake descriptors start here, above any real ones */

struct waiting {
	struct waiting *next;
	struct wire_end *end;
};

struct piece {
	struct piece *next;
	uv_write_t *req;
	const char *at;
	size_t left;
};

/* The state behind a uv_tcp_t. */
struct socket {
	uv_tcp_t *tcp; /* NULL once closed */
	struct host *host;
	unsigned life;
	struct sockaddr_in address; /* of a listener */
	uv_connection_cb connection;
	struct waiting *backlog;
	struct wire_end *end;
	uv_alloc_cb alloc;
	uv_read_cb read;
	bool reading;  /* a read event is scheduled */
	bool dialling; /* the peer's host has not responded yet */
	struct piece *writes;
	struct socket *next;
	int fd;
	uint64_t answered; /* when the peer's host was last reachable */
};

static struct socket *sockets;
static int sockets_n;

static struct socket *socket_of(const uv_tcp_t *t)
{
	return t->u.reserved[1];
}

static struct sim_event *socket_after(struct socket *s, uint64_t delay, void (*fire)(void *arg),
				      void *arg)
{
	return sim_after(&s->host->rig->sim, delay, &s->host->node, fire, NULL, arg);
}

int uv_tcp_init(uv_loop_t *loop, uv_tcp_t *t)
{
	struct socket *s = xcalloc(1, sizeof *s);

	t->loop = loop;
	t->type = UV_TCP;
	memset(&t->u, 0, sizeof t->u);
	t->u.reserved[1] = s;
	s->tcp = t;
	s->host = container_of(loop, struct host, loop);
	s->life = s->host->node.life;
	s->fd = FD_BASE + sockets_n++;
	s->next = sockets;
	sockets = s;
	return 0;
}

/* ---- Socket options: only those that detect a dead peer are simulated ---- */

int uv_fileno(const uv_handle_t *h, uv_os_fd_t *ret)
{
	*ret = socket_of((const uv_tcp_t *)h)->fd;
	return 0;
}

int __wrap_setsockopt(int fd, int level, int name, const void *value, socklen_t n);
int __wrap_setsockopt(int fd, int level, int name, const void *value, socklen_t n)
{
	struct socket *s = sockets;
	int ms;

	while (s && s->fd != fd)
		s = s->next;
	if (!s || !s->end || level != IPPROTO_TCP || name != TCP_USER_TIMEOUT || n != sizeof ms)
		return 0;
	memcpy(&ms, value, sizeof ms);
	if (ms > 0)
		s->end->dead_ms = (unsigned)ms;
	return 0;
}

/* TCP_INFO reports how long the peer's host has been unreachable. Sessions poll it each second. */
int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *n);
int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *n)
{
	struct tcp_info *info = value;
	struct socket *s = sockets;
	struct host *to;

	while (s && s->fd != fd)
		s = s->next;
	if (!s || level != IPPROTO_TCP || name != TCP_INFO || *n != sizeof *info)
		return -1;
	info->tcpi_state = s->dialling ? TCP_SYN_SENT : s->end ? TCP_ESTABLISHED : TCP_CLOSE;
	if (!s->end)
		return 0;
	to = s->end->peer->host;
	if (to->power && wire_passes(&s->host->rig->wire, s->host, to) &&
	    wire_passes(&s->host->rig->wire, to, s->host))
		s->answered = s->host->rig->sim.now;
	info->tcpi_last_ack_recv = info->tcpi_last_data_recv =
		(uint32_t)((s->host->rig->sim.now - s->answered) / SIM_MS);
	return 0;
}

int uv_tcp_nodelay(uv_tcp_t *t, int on)
{
	(void)t;
	(void)on;
	return 0;
}

int uv_tcp_keepalive(uv_tcp_t *t, int on, unsigned delay_s)
{
	(void)t;
	(void)on;
	(void)delay_s;
	return 0;
}

/* ---- Reading ---- */

static bool read_one(struct socket *s)
{
	struct wire_part *p = s->end->unread.first;
	uv_buf_t b = {0};
	size_t n;

	if (p->end) {
		s->reading = false;
		s->read((uv_stream_t *)s->tcp, p->end, &b);
		return false;
	}
	s->alloc((uv_handle_t *)s->tcp, 65536, &b);
	n = MIN_OF(b.len, p->len - p->read);
	memcpy(b.base, p->bytes + p->read, n);
	p->read += n;
	if (p->read == p->len)
		wire_part_done(s->end);
	s->read((uv_stream_t *)s->tcp, (ssize_t)n, &b);
	return true;
}

static void read_fire(void *arg)
{
	struct socket *s = arg;

	s->reading = false;
	while (s->tcp && s->read && s->end->unread.first)
		if (!read_one(s))
			return;
}

static void end_readable(struct wire_end *e)
{
	struct socket *s = e->owner;

	if (!s->read || s->reading || !e->unread.first)
		return;
	s->reading = true;
	(void)socket_after(s, 0, read_fire, s);
}

int uv_read_start(uv_stream_t *t, uv_alloc_cb alloc, uv_read_cb read)
{
	struct socket *s = socket_of((uv_tcp_t *)t);

	if (!s->end)
		return UV_ENOTCONN;
	s->alloc = alloc;
	s->read = read;
	end_readable(s->end);
	return 0;
}

int uv_read_stop(uv_stream_t *t)
{
	socket_of((uv_tcp_t *)t)->read = NULL;
	return 0;
}

/* ---- Writing ---- */

int uv_try_write(uv_stream_t *t, const uv_buf_t *b, unsigned n)
{
	struct socket *s = socket_of((uv_tcp_t *)t);
	size_t done = 0;

	if (!s->end || s->end->broken)
		return UV_EPIPE;
	for (unsigned i = 0; i < n && !s->writes; i++)
		done += wire_send(s->end, b[i].base, b[i].len);
	return done ? (int)done : UV_EAGAIN;
}

static void writes_end(struct socket *s, int status)
{
	while (s->writes) {
		struct piece *p = s->writes;

		s->writes = p->next;
		p->req->cb(p->req, status);
		free(p);
	}
}

static void end_writable(struct wire_end *e)
{
	struct socket *s = e->owner;

	while (s->tcp && s->writes) {
		struct piece *p = s->writes;
		size_t n = wire_send(e, p->at, p->left);

		p->at += n;
		p->left -= n;
		if (p->left)
			return;
		s->writes = p->next;
		p->req->cb(p->req, 0);
		free(p);
	}
}

int uv_write(uv_write_t *req, uv_stream_t *t, const uv_buf_t b[], unsigned n, uv_write_cb cb)
{
	struct socket *s = socket_of((uv_tcp_t *)t);
	struct piece *p = xcalloc(1, sizeof *p), **at = &s->writes;

	if (n != 1 || !s->end) {
		free(p);
		return UV_EINVAL;
	}
	req->cb = cb;
	*p = (struct piece){.req = req, .at = b[0].base, .left = b[0].len};
	while (*at)
		at = &(*at)->next;
	*at = p;
	s->end->waits = true;
	return 0;
}

int uv_shutdown(uv_shutdown_t *req, uv_stream_t *t, uv_shutdown_cb cb)
{
	struct socket *s = socket_of((uv_tcp_t *)t);

	(void)req;
	(void)cb; /* no caller depends on it */
	if (!s->end)
		return UV_ENOTCONN;
	wire_end_send(s->end, UV_EOF);
	return 0;
}

static void end_own(struct socket *s, struct wire_end *e)
{
	s->answered = s->host->rig->sim.now;
	s->end = e;
	e->owner = s;
	e->readable = end_readable;
	e->writable = end_writable;
}

/* Cancels pending writes. This runs before the handle's close callback. */

static void cancel_fire(void *arg)
{
	writes_end(arg, UV_ECANCELED);
}

static void end_unheard(struct wire_end *e)
{
	(void)e;
}

void socket_close(uv_tcp_t *t, bool reset)
{
	struct socket *s = socket_of(t);

	s->tcp = NULL;
	s->read = NULL;
	s->connection = NULL;
	while (s->backlog) {
		auto_free struct waiting *w = s->backlog;

		s->backlog = w->next;
		wire_close(w->end, true);
	}
	if (s->writes)
		(void)socket_after(s, 0, cancel_fire, s);
	if (!s->end)
		return;
	s->end->readable = s->end->writable = end_unheard;
	wire_close(s->end, reset);
}

void sockets_free(void)
{
	while (sockets) {
		auto_free struct socket *s = sockets;

		sockets = s->next;
	}
	sockets_n = 0;
}

/* ---- Listening ---- */

int uv_tcp_bind(uv_tcp_t *t, const struct sockaddr *a, unsigned flags)
{
	(void)flags;
	if (a->sa_family != AF_INET)
		return UV_EAFNOSUPPORT;
	memcpy(&socket_of(t)->address, a, sizeof(struct sockaddr_in));
	return 0;
}

static bool listens_at(const struct socket *s, const struct host *h, const struct sockaddr_in *a)
{
	return s->tcp && s->connection && s->host == h && s->life == h->node.life &&
	       s->address.sin_port == a->sin_port &&
	       (s->address.sin_addr.s_addr == 0 ||
		s->address.sin_addr.s_addr == a->sin_addr.s_addr);
}

static struct socket *listener_find(const struct host *h, const struct sockaddr_in *a)
{
	struct socket *s = sockets;

	while (s && !listens_at(s, h, a))
		s = s->next;
	return s;
}

int uv_listen(uv_stream_t *t, int backlog, uv_connection_cb cb)
{
	struct socket *s = socket_of((uv_tcp_t *)t);
	uint32_t ip = ntohl(s->address.sin_addr.s_addr);

	(void)backlog;
	if (ip && ip != s->host->place.ip)
		return UV_EADDRNOTAVAIL;
	if (listener_find(s->host, &s->address))
		return UV_EADDRINUSE;
	s->connection = cb;
	return 0;
}

int uv_tcp_getsockname(const uv_tcp_t *t, struct sockaddr *ret, int *n)
{
	*n = sizeof(struct sockaddr_in);
	memcpy(ret, &socket_of(t)->address, sizeof(struct sockaddr_in));
	return 0;
}

static void connection_fire(void *arg)
{
	struct socket *s = arg;

	if (s->connection && s->backlog)
		s->connection((uv_stream_t *)s->tcp, 0);
}

int uv_accept(uv_stream_t *server, uv_stream_t *client)
{
	struct socket *s = socket_of((uv_tcp_t *)server);
	struct waiting *w = s->backlog;

	if (!w)
		return UV_EAGAIN;
	s->backlog = w->next;
	end_own(socket_of((uv_tcp_t *)client), w->end);
	free(w);
	if (s->backlog)
		(void)socket_after(s, 0, connection_fire, s);
	return 0;
}

int uv_tcp_getpeername(const uv_tcp_t *t, struct sockaddr *ret, int *n)
{
	const struct wire_end *e = socket_of(t)->end;

	*n = sizeof e->peer->address;
	memcpy(ret, &e->peer->address, sizeof e->peer->address);
	return 0;
}

/* Adds the accepting end of a connection to the listener's backlog. */
static void backlog_add(struct socket *listener, struct wire_end *end)
{
	struct waiting *w = xcalloc(1, sizeof *w), **at = &listener->backlog;

	w->end = end;
	while (*at)
		at = &(*at)->next;
	*at = w;
	if (w == listener->backlog)
		(void)socket_after(listener, 0, connection_fire, listener);
}

void socket_backlog_fill(struct host *h, unsigned n)
{
	const struct sockaddr_in a = {.sin_family = AF_INET,
				      .sin_port = htons((uint16_t)strtol(HOST_PORT, NULL, 10)),
				      .sin_addr.s_addr = htonl(h->place.ip)};
	struct socket *listener = listener_find(h, &a);
	unsigned waiting = 0;

	if (!listener)
		return;
	for (const struct waiting *w = listener->backlog; w; w = w->next)
		waiting++;
	for (; waiting < n; waiting++) {
		struct wire_end *e = wire_connect(&h->rig->wire, h, h);

		e->address = e->peer->address = a;
		backlog_add(listener, e->peer);
	}
}

/* ---- Connecting ---- */

struct dial {
	uv_connect_t *req;
	struct socket *s;
	struct sockaddr_in to;
	int status;
};

static void dialled_fire(void *arg)
{
	struct dial d = *(struct dial *)arg;

	free(arg);
	if (d.s->tcp)
		d.req->cb(d.req, d.status);
}

static struct host *host_at(struct host *from, const struct sockaddr_in *a)
{
	const struct rig *r = from->rig;

	if (ntohl(a->sin_addr.s_addr) >> 24 == 127)
		return from;
	for (unsigned i = 0; i < r->n_hosts; i++)
		if (r->hosts[i]->place.ip == ntohl(a->sin_addr.s_addr))
			return r->hosts[i];
	return NULL;
}

static void dial_welcome(struct dial *d, struct socket *listener)
{
	struct wire_end *e = wire_connect(&d->s->host->rig->wire, d->s->host, listener->host);

	e->address = (struct sockaddr_in){.sin_family = AF_INET,
					  .sin_port = htons((uint16_t)(40000 + d->s->fd % 20000)),
					  .sin_addr.s_addr = htonl(d->s->host->place.ip)};
	e->peer->address = d->to;
	end_own(d->s, e);
	backlog_add(listener, e->peer);
}

static void dial_fire(void *arg);

/* The kernel connects, so it does not matter whether the daemon is stalled. */
static void dial_later(struct dial *d, uint64_t delay)
{
	(void)sim_after(&d->s->host->rig->sim, delay, NULL, dial_fire, NULL, d);
}

static void dial_fire(void *arg)
{
	struct dial *d = arg;
	struct host *from = d->s->host, *to = host_at(from, &d->to);
	struct wire *wire = &from->rig->wire;
	struct socket *listener;

	if (!d->s->tcp || d->s->life != from->node.life) {
		free(d);
		return;
	}
	if (!to || !wire_passes(wire, from, to) || !wire_passes(wire, to, from)) {
		dial_later(d, DIAL_AGAIN_US);
		return;
	}
	listener = listener_find(to, &d->to);
	d->s->dialling = false;
	d->status = listener ? 0 : UV_ECONNREFUSED;
	if (listener)
		dial_welcome(d, listener);
	(void)socket_after(d->s, wire_delay(wire, to, from), dialled_fire, d);
}

int uv_tcp_connect(uv_connect_t *req, uv_tcp_t *t, const struct sockaddr *a, uv_connect_cb cb)
{
	struct socket *s = socket_of(t);
	struct dial *d = xcalloc(1, sizeof *d);

	if (a->sa_family != AF_INET) {
		free(d);
		return UV_EAFNOSUPPORT;
	}
	req->cb = cb;
	d->req = req;
	d->s = s;
	memcpy(&d->to, a, sizeof d->to);
	s->dialling = true;
	dial_later(d, 20 + s->host->place.delay_us);
	return 0;
}
