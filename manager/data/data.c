/*
 * The broker for data streams; see data.h.
 *
 * A ticket is random and is valid for one stream from one node, whose certificate must match. Links
 * to the other managers are opened at the first request and then kept.
 */
#include "manager/data/data.h"

#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "base/crypt/crypto.h"
#include "base/hash.h"
#include "base/limits/swarm/service.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "base/stream/dialer.h"
#include "manager/rules/cluster/managers.h"
#include "manager/member/member.h"

#define TICKET_BYTES 16

/* A link to another manager, which relays our requests to its agents. */
struct data_link {
	struct data_broker *broker;
	char node[ID_CLUSTER_LEN + 1];
	char addr[STREAM_ADDRESS_MAX];
	struct dialer dialer;
	bool open;
	struct data_link *next;
};

/* A stream that has not presented a ticket yet, or another manager's link to us. */
struct data_pending_stream {
	struct data_broker *broker; /* NULL once detached */
	struct stream *stream;
	bool manager;
	LIST_OF(struct data_request) requests; /* that manager's pending requests */
	struct data_pending_stream *prev, *next;
};

struct data_broker {
	struct manager *manager;
	data_deliver deliver;
	uint64_t last_id;
	struct data_open_request *requests;
	struct data_link *links;
	struct data_pending_stream *pending_streams;
	bool closing;
	void (*done)(void *arg);
	void *done_arg;
};

static void data_message_send(struct stream *s, enum data_frame type, const struct data_request *r)
{
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);

	if (tlv_write(&data_request_table, r, &bytes) < 0 ||
	    stream_send_copy(s, (uint16_t)type, bytes.p, bytes.len) < 0)
		stream_close(s, -ENOBUFS, "the manager is not reading its data requests");
}

/* Links to other managers */

static int link_target(struct stream_target *ret, void *data, struct err *e)
{
	struct data_link *l = data;

	(void)e;
	*ret = (struct stream_target){
		.address = l->addr, .purpose = STREAM_DATA, .node_id = l->node};
	return 0;
}

static void link_open(struct stream *s, void *data)
{
	struct data_link *l = data;

	l->open = true;
	for (struct data_open_request *a = l->broker->requests; a; a = a->next)
		data_message_send(s, DATA_OPEN_REQUEST, &a->request);
}

static void link_recv(struct stream *s, const struct frame_view *f, void *data)
{
	(void)s;
	(void)f;
	(void)data;
}

static void link_lost(const struct err *why, bool was_open, uint32_t wait_ms, void *data)
{
	(void)why;
	(void)was_open;
	(void)wait_ms;
	((struct data_link *)data)->open = false;
}

static const struct dialer_ops link_ops = {
	.target = link_target, .open = link_open, .recv = link_recv, .lost = link_lost};

static void broker_end(struct data_broker *b)
{
	if (!b->closing || b->links)
		return;
	if (b->done)
		b->done(b->done_arg);
	free(b);
}

static void link_closed(struct dialer *d, void *data)
{
	struct data_link *l = data;

	(void)d;
	LL_DELETE(l->broker->links, l);
	broker_end(l->broker);
	free(l);
}

static struct data_link *data_link_of(const struct data_broker *b, const char *node)
{
	struct data_link *l = b->links;

	while (l && strcmp(l->node, node) != 0)
		l = l->next;
	return l;
}

static bool data_is_manager(const struct data_broker *b, const char *node)
{
	const struct node *n = store_node(manager_store(b->manager), node);

	return n && n->spec.role == ROLE_MANAGER;
}

/* Reconciles the links with the managers in the store. */
static void links_sync(struct data_broker *b)
{
	LIST_OF(struct session_manager) all = {0};

	for (struct data_link *l = b->links, *next; l; l = next) {
		next = l->next;
		if (!data_is_manager(b, l->node))
			dialer_close(&l->dialer, link_closed);
	}
	managers_list(manager_store(b->manager), &all.v, &all.n);
	LIST_EACH (m, &all) {
		struct data_link *l = data_link_of(b, m->node);

		if (!l && strcmp(m->node, manager_self(b->manager)) != 0) {
			l = xcalloc(1, sizeof *l);
			l->broker = b;
			(void)snprintf(l->node, sizeof l->node, "%s", m->node);
			LL_PREPEND(b->links, l);
			dialer_start(&l->dialer, manager_hub(b->manager), &link_ops, l);
		}
		if (l)
			(void)snprintf(l->addr, sizeof l->addr, "%s", m->addr);
		table_done(&session_manager_table, m);
	}
	free(all.v);
}

/* Our own requests */

static void links_broadcast(struct data_broker *b, enum data_frame type,
			    const struct data_request *r)
{
	for (struct data_link *l = b->links; l; l = l->next)
		if (l->open && dialer_stream(&l->dialer))
			data_message_send(dialer_stream(&l->dialer), type, r);
}

static void own_address(struct data_broker *b, struct data_request *r)
{
	const struct node *n = store_node(manager_store(b->manager), manager_self(b->manager));

	str_set(&r->manager, manager_self(b->manager));
	str_set(&r->addr, n && n->manager ? str_or_empty(n->manager->addr) : "");
}

void data_open_request(struct data_broker *b, struct data_open_request *a)
{
	uint8_t bytes[TICKET_BYTES];
	char hex[2 * TICKET_BYTES + 1];

	world_random(manager_world(b->manager), bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, hex);
	str_set(&a->request.ticket, hex);
	own_address(b, &a->request);
	if (!a->open) {
		a->request.id = ++b->last_id;
		DL_PREPEND(b->requests, a);
		a->open = true;
	}
	links_sync(b);
	b->deliver(b->manager, a->request.node, &a->request);
	links_broadcast(b, DATA_OPEN_REQUEST, &a->request);
}

void data_request_done(struct data_broker *b, struct data_open_request *a)
{
	if (a->open) {
		links_broadcast(b, DATA_DROP, &a->request);
		DL_DELETE(b->requests, a);
		a->open = false;
	}
	table_done(&data_request_table, &a->request);
}

void data_session_open(struct data_broker *b, const char *node)
{
	for (struct data_open_request *a = b->requests; a; a = a->next)
		if (*a->request.ticket && strcmp(a->request.node, node) == 0)
			b->deliver(b->manager, node, &a->request);
	for (struct data_pending_stream *g = b->pending_streams; g; g = g->next)
		LIST_EACH (r, &g->requests)
			if (strcmp(r->node, node) == 0)
				b->deliver(b->manager, node, r);
}

/* Incoming streams */

static void pending_stream_unlink(struct data_pending_stream *g)
{
	if (g->broker)
		DL_DELETE(g->broker->pending_streams, g);
	g->broker = NULL;
}

static void pending_stream_free(struct data_pending_stream *g)
{
	pending_stream_unlink(g);
	LIST_EACH (r, &g->requests)
		table_done(&data_request_table, r);
	free(g->requests.v);
	free(g);
}

static void pending_stream_drop(struct data_pending_stream *g, uint64_t id)
{
	for (size_t i = 0; i < g->requests.n; i++) {
		if (g->requests.v[i].id != id)
			continue;
		table_done(&data_request_table, &g->requests.v[i]);
		g->requests.v[i] = g->requests.v[--g->requests.n];
		return;
	}
}

static void pending_stream_requests(struct data_pending_stream *g, const struct frame_view *f)
{
	struct data_request r = {0};

	if (!g->manager || tlv_read(&data_request_table, f->payload, f->len, &r, NULL) < 0) {
		stream_close(g->stream, -EPROTO,
			     "only a manager may request data from other nodes");
		return;
	}
	pending_stream_drop(g, r.id);
	if (f->type == DATA_DROP || !r.node || g->requests.n >= LIMIT_DATA_REQUESTS) {
		table_done(&data_request_table, &r);
		return;
	}
	g->broker->deliver(g->broker->manager, r.node, &r);
	*(struct data_request *)LIST_ADD(&g->requests) = r;
}

/* Compares tickets in constant time. A spent ticket is empty and never matches. */
static bool ticket_is(const char *ticket, const char *is)
{
	size_t n = strlen(is);

	return n > 0 && strlen(ticket) == n && secret_equal(ticket, is, n);
}

static void pending_stream_ticket(struct data_pending_stream *g, const struct frame_view *f)
{
	struct stream *s = g->stream;
	struct data_broker *b = g->broker;
	const char *node = stream_peer(s)->node_id;
	struct data_ticket t = {0};
	struct data_open_request *a = b->requests;

	if (tlv_read(&data_ticket_table, f->payload, f->len, &t, NULL) < 0)
		t = (struct data_ticket){0};
	while (a && !(t.ticket && strcmp(a->request.node, node) == 0 &&
		      ticket_is(t.ticket, a->request.ticket)))
		a = a->next;
	table_done(&data_ticket_table, &t);
	if (!a) {
		stream_close(s, -EACCES, "the ticket is unknown or has already been used");
		return;
	}
	str_set(&a->request.ticket, "");
	pending_stream_free(g);
	a->taken(a, s);
}

static void pending_stream_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct data_pending_stream *g = data;

	if (!g->broker)
		return;
	if (f->type == DATA_TICKET)
		pending_stream_ticket(g, f);
	else if (f->type == DATA_OPEN_REQUEST || f->type == DATA_DROP)
		pending_stream_requests(g, f);
	else
		stream_close(s, -EPROTO, "expected a ticket");
}

static void pending_stream_closed(struct stream *s, const struct err *why, void *data)
{
	(void)s;
	(void)why;
	pending_stream_free(data);
}

static unsigned pending_streams_of(const struct data_broker *b, const char *node)
{
	unsigned n = 0;

	for (const struct data_pending_stream *g = b->pending_streams; g; g = g->next)
		n += strcmp(stream_peer(g->stream)->node_id, node) == 0;
	return n;
}

void data_accept(struct data_broker *b, struct stream *s, bool manager)
{
	static const struct stream_ops ops = {.recv = pending_stream_recv,
					      .closed = pending_stream_closed};
	struct data_pending_stream *g = xcalloc(1, sizeof *g);
	unsigned same = pending_streams_of(b, stream_peer(s)->node_id);

	g->broker = b;
	g->stream = s;
	g->manager = manager;
	DL_PREPEND(b->pending_streams, g);
	stream_start(s, &ops, g);
	if (same >= LIMIT_DATA_PENDING_STREAMS)
		stream_close(s, -EBUSY,
			     "too many streams from this node have not presented a ticket");
}

struct data_broker *data_broker_new(struct manager *m, data_deliver deliver)
{
	struct data_broker *b = xcalloc(1, sizeof *b);

	b->manager = m;
	b->deliver = deliver;
	return b;
}

void data_broker_close(struct data_broker *b, void (*done)(void *arg), void *arg)
{
	b->closing = true;
	b->done = done;
	b->done_arg = arg;
	for (struct data_open_request *a = b->requests, *next; a; a = next) {
		next = a->next;
		if (a->closing)
			a->closing(a);
	}
	while (b->pending_streams) {
		struct data_pending_stream *g = b->pending_streams;

		pending_stream_unlink(g);
		stream_close(g->stream, -EAGAIN, "the manager is shutting down");
	}
	for (struct data_link *l = b->links; l; l = l->next)
		dialer_close(&l->dialer, link_closed);
	broker_end(b);
}
