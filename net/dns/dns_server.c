/*
 * The embedded DNS server's sandboxes, and its policy for answering or forwarding a query.
 *
 * The policy is Docker's, with two differences. A query for one of our names is never forwarded,
 * whatever its type. A query that cannot be forwarded gets an error instead of being dropped.
 */
#include <assert.h>
#include <string.h>

#include "base/id.h"
#include "net/dns/dns_private.h"
#include "net/dns/resolvconf.h"

#define TIMEOUT_MS 4000      /* as in Docker */
#define HOST_REFRESH_MS 2000 /* for how long the host's resolv.conf is cached */
#define CLASS_IN 1
#define RECEIVE_BUFFER (2 << 20) /* bytes; holds a burst of some thousand queries */

void dns_records_add(struct dns_records *r, const struct net_ip *ip)
{
	if (ip->family == r->family && r->count < LIMIT_DNS_RECORDS)
		r->ips[r->count++] = *ip;
}

void dns_records_add_service(struct dns_records *r, const struct dns_service *s)
{
	if (r->service_count < LIMIT_DNS_RECORDS)
		r->services[r->service_count++] = *s;
}

int dns_server_new(uv_loop_t *loop, struct dns_server **ret, struct err *e)
{
	struct dns_server *s = xcalloc(1, sizeof(*s));

	s->loop = loop;
	LIST_INIT(&s->sandboxes);
	*ret = s;
	return 0;
}

static void server_end(struct dns_server *s)
{
	if (!s->closing || s->handles > 0)
		return;
	if (s->closed != NULL)
		s->closed(s->closed_arg);
	free(s);
}

void dns_handle_closed(struct dns_server *s)
{
	s->handles--;
	server_end(s);
}

void dns_server_close(struct dns_server *s, dns_close_fn cb, void *arg)
{
	struct dns_sandbox *d;

	s->closed = cb;
	s->closed_arg = arg;
	while ((d = LIST_FIRST(&s->sandboxes)) != NULL)
		dns_sandbox_close(d);
	s->closing = true;
	server_end(s);
}

void dns_sandbox_unref(struct dns_sandbox *d)
{
	struct dns_server *s = d->server;

	if (--d->handles == 0)
		free(d);
	dns_handle_closed(s);
}

static void on_closed(uv_handle_t *h)
{
	dns_sandbox_unref(h->data);
}

void dns_sandbox_close(struct dns_sandbox *d)
{
	struct dns_client *c;

	assert(!d->closing);
	d->closing = true;
	LIST_REMOVE(d, link);
	dns_forward_cancel(d, NULL);
	while ((c = LIST_FIRST(&d->clients)) != NULL)
		dns_client_close(c);
	uv_close((uv_handle_t *)&d->udp, on_closed);
	uv_close((uv_handle_t *)&d->tcp, on_closed);
}

void dns_reply_send(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *p, size_t n)
{
	uv_buf_t buf = uv_buf_init((char *)p, (unsigned)n);

	if (r->client != NULL)
		dns_client_send(r->client, p, n);
	else /* if the socket buffer is full, the response is dropped and the client retries */
		(void)uv_udp_try_send(&d->udp, &buf, 1, (const struct sockaddr *)&r->to);
}

void dns_reply_error(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *query,
		     size_t n, enum dns_rcode rcode)
{
	uint8_t *out = d->server->out + 2;
	struct dns_query q;
	struct dns_answer a;

	(void)dns_query_parse(query, n, &q);
	dns_answer_init(&a, out, DNS_MESSAGE_MAX, &q, query, rcode);
	dns_reply_send(d, r, out, dns_answer_finish(&a));
}

static void shuffle(struct net_ip *ips, size_t count)
{
	uint64_t x = count > 1 ? random_u64() | 1 : 1;

	for (size_t i = count; i > 1; i--) {
		struct net_ip ip = ips[i - 1];
		size_t k;

		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		k = (size_t)(x % i);
		ips[i - 1] = ips[k];
		ips[k] = ip;
	}
}

static size_t response_size_max(const struct dns_reply *r, const struct dns_query *q)
{
	return r->client != NULL ? DNS_MESSAGE_MAX : MIN_OF(q->udp_size, DNS_UDP_MAX);
}

static void answer(struct dns_sandbox *d, const struct dns_reply *r, const struct dns_query *q,
		   const uint8_t *query, const struct dns_records *found, enum dns_rcode rcode)
{
	uint8_t *out = d->server->out + 2;
	struct dns_answer a;

	dns_answer_init(&a, out, response_size_max(r, q), q, query, rcode);
	shuffle(found->ips, found->count);
	for (size_t i = 0; i < found->count; i++)
		dns_answer_add_ip(&a, &found->ips[i], DNS_TTL_S);
	if (q->type == DNS_PTR && found->ptr[0] != '\0')
		(void)dns_answer_add_ptr(&a, found->ptr, DNS_TTL_S);
	dns_answer_add_services(&a, found->services, found->service_count, DNS_TTL_S);
	dns_reply_send(d, r, out, dns_answer_finish(&a));
}

/*
 * Types that the callback does not handle are looked up as A, so that our own names get an empty
 * answer. For MX, that means delivery to the address itself (RFC 5321, section 5.1).
 */
static enum dns_outcome look_up(struct dns_sandbox *d, const struct dns_query *q,
				struct dns_records *ret)
{
	struct net_ip ip;

	if (q->class != CLASS_IN || q->name[0] == '\0')
		return DNS_UNKNOWN;
	ret->family = q->type == DNS_A ? AF_INET : q->type == DNS_AAAA ? AF_INET6 : 0;
	if (q->type == DNS_AAAA || q->type == DNS_SRV)
		return d->lookup(d->arg, q->name, q->type, NULL, ret);
	if (q->type != DNS_PTR)
		return d->lookup(d->arg, q->name, DNS_A, NULL, ret);
	if (dns_name_to_ip(q->name, &ip) < 0)
		return DNS_UNKNOWN;
	return d->lookup(d->arg, q->name, DNS_PTR, &ip, ret);
}

/* Reads the host's name servers if that is due. Blocks, but only on one small local file. */
static void host_servers_refresh(struct dns_server *s)
{
	static const struct resolv_user none;
	auto_resolv host = RESOLV_INIT;

	if (uv_now(s->loop) < s->host_due_ms)
		return;
	s->host_due_ms = uv_now(s->loop) + HOST_REFRESH_MS;
	(void)resolv_read_host(true, &host, NULL);
	s->host_count = resolv_upstreams(&host, &none, s->host, LIMIT_DNS_UPSTREAMS);
}

/*
 * Takes over the host's name servers, which DHCP or a VPN may set after the container's start. A
 * file without any may be in the middle of a rewrite, so it changes nothing.
 */
static void upstreams_follow_host(struct dns_sandbox *d)
{
	const struct dns_server *s = d->server;

	host_servers_refresh(d->server);
	for (size_t i = 0; i < s->host_count; i++) {
		if (i < d->upstream_count && net_ip_equal(&d->upstreams[i].ip, &s->host[i]))
			continue;
		d->upstreams[i] = (struct dns_upstream){.ip = s->host[i]};
		d->udp_queue.health[i] = d->tcp_queue.health[i] = (struct dns_health){0};
	}
	if (s->host_count)
		d->upstream_count = s->host_count;
}

void dns_handle(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *p, size_t n)
{
	struct dns_records found = {.ips = d->server->ips, .services = d->server->services};
	struct dns_records none = {.ips = d->server->ips};
	struct dns_query q;
	int rc = dns_query_parse(p, n, &q);

	if (rc == -EBADMSG) {
		if (r->client != NULL)
			dns_client_close(r->client);
		return;
	}
	if (rc == 0 && q.edns_version != 0) /* RFC 6891, section 6.1.3 */
		rc = DNS_BADVERS;
	if (rc > 0) {
		answer(d, r, &q, p, &none, (enum dns_rcode)rc);
		return;
	}
	switch (look_up(d, &q, &found)) {
	case DNS_FOUND:
		answer(d, r, &q, p, &found, DNS_NOERROR);
		return;
	case DNS_NO_NAME:
		answer(d, r, &q, p, &none, DNS_NXDOMAIN);
		return;
	case DNS_UNKNOWN:
		break;
	}
	if (d->follows_host)
		upstreams_follow_host(d);
	if (d->upstream_count == 0)
		answer(d, r, &q, p, &none, DNS_SERVFAIL);
	else if (d->keep_single && dns_name_is_single(q.name) &&
		 (q.type == DNS_A || q.type == DNS_AAAA))
		answer(d, r, &q, p, &none, DNS_NOERROR);
	else
		dns_forward_start(d, r, p, n);
}

static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *buf)
{
	struct dns_sandbox *d = h->data;

	*buf = uv_buf_init((char *)d->server->in, sizeof(d->server->in));
}

static void on_datagram(uv_udp_t *udp, ssize_t n, const uv_buf_t *buf, const struct sockaddr *from,
			unsigned flags)
{
	struct dns_reply r = {0};

	if (n <= 0 || from == NULL || from->sa_family != AF_INET || (flags & UV_UDP_PARTIAL))
		return;
	memcpy(&r.to, from, sizeof(struct sockaddr_in));
	dns_handle(udp->data, &r, (const uint8_t *)buf->base, (size_t)n);
}

int dns_sandbox_update(struct dns_sandbox *d, const struct dns_sandbox_options *o, struct err *e)
{
	if (o->upstream_count > LIMIT_DNS_UPSTREAMS)
		return err_set(e, -E2BIG, "too many DNS servers (limit %d)", LIMIT_DNS_UPSTREAMS);
	for (size_t i = 0; i < o->upstream_count; i++)
		if (net_ip_size(o->upstreams[i].ip.family) == 0)
			return err_set(e, -EINVAL, "a DNS server has no address");
	d->lookup = o->lookup;
	d->arg = o->arg;
	d->upstream_count = 0;
	for (size_t i = 0; i < o->upstream_count; i++)
		if (!o->internal || o->upstreams[i].inside)
			d->upstreams[d->upstream_count++] = o->upstreams[i];
	memset(d->udp_queue.health, 0, sizeof(d->udp_queue.health));
	memset(d->tcp_queue.health, 0, sizeof(d->tcp_queue.health));
	d->keep_single = o->keep_single;
	d->follows_host = o->follows_host && !o->internal;
	if (d->follows_host) /* the options may be newer than the server's copy */
		d->server->host_due_ms = 0;
	d->timeout_ms = o->timeout_ms != 0 ? o->timeout_ms : TIMEOUT_MS;
	d->idle_ms = o->idle_ms != 0 ? o->idle_ms : LIMIT_DNS_IDLE_MS;
	return 0;
}

/* Sets each descriptor to -1 once libuv owns it. */
static int start(struct dns_sandbox *d, int *udp_fd, int *tcp_fd)
{
	int rc = uv_udp_open(&d->udp, *udp_fd);

	if (rc == 0) {
		(void)setsockopt(TAKE_FD(*udp_fd), SOL_SOCKET, SO_RCVBUFFORCE,
				 &(int){RECEIVE_BUFFER}, sizeof(int));
		rc = uv_udp_recv_start(&d->udp, on_alloc, on_datagram);
	}
	if (rc == 0 && *tcp_fd >= 0) {
		rc = uv_tcp_open(&d->tcp, *tcp_fd);
		if (rc < 0)
			return rc;
		(void)TAKE_FD(*tcp_fd);
		rc = uv_listen((uv_stream_t *)&d->tcp, SOMAXCONN, dns_client_accept);
	}
	return rc;
}

static void queue_init(struct dns_queue *q)
{
	TAILQ_INIT(&q->running);
	TAILQ_INIT(&q->waiting);
}

int dns_sandbox_new(struct dns_server *s, int udp_fd, int tcp_fd,
		    const struct dns_sandbox_options *o, struct dns_sandbox **ret, struct err *e)
{
	auto_close int udp = udp_fd, tcp = tcp_fd;
	struct dns_sandbox *d = xcalloc(1, sizeof(*d));
	int rc;

	d->server = s;
	rc = dns_sandbox_update(d, o, e);
	if (rc < 0) {
		free(d);
		return rc;
	}
	LIST_INIT(&d->clients);
	queue_init(&d->udp_queue);
	queue_init(&d->tcp_queue);
	LIST_INSERT_HEAD(&s->sandboxes, d, link);
	(void)uv_udp_init(s->loop, &d->udp); /* these two open no socket and cannot fail */
	(void)uv_tcp_init(s->loop, &d->tcp);
	d->udp.data = d->tcp.data = d;
	d->handles = 2;
	s->handles += 2;
	rc = start(d, &udp, &tcp);
	if (rc < 0) {
		dns_sandbox_close(d);
		return err_code(e, rc, "cannot start the container's DNS server");
	}
	*ret = d;
	return 0;
}
