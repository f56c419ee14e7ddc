/*
 * Sends snapshots to other members.
 *
 * libraft 0.22.1 takes a rejected heartbeat to mean that a snapshot transfer has failed, and
 * restarts the transfer on every heartbeat. Its InstallSnapshot message is therefore treated only
 * as a hint that the member needs a snapshot. This file runs the transfers itself: one per member,
 * all sharing one copy of the data, until the member acknowledges it or the connection closes.
 */
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"

#define CHUNK (128u << 10) /* bytes per frame; each frame also serves as a heartbeat */
#define PACE 10000         /* slowest expected install rate, in bytes per millisecond */
#define PAUSE_MS 100       /* backoff before the third attempt; doubles after that */
#define PAUSE_DOUBLINGS 4
#define RECENT_MS 3000 /* keep log entries for members heard from within this time */

/* A snapshot in memory, shared by all of its transfers. */
struct node_source {
	unsigned refs;
	struct raft_install_snapshot head;
	const struct world *world;
};

struct raft_snapshot_out {
	struct node_transfer *transfer; /* NULL once the transfer has been ended */
	uint64_t from, to, number;
	struct buf begin;
	bool begun;
	struct node_source *source; /* NULL once all data has been sent */
	size_t offset;
};

static void source_unref(struct node_source *s)
{
	if (!s || --s->refs > 0)
		return;
	raft_configuration_close(&s->head.conf);
	raft_heap_free_later(s->world, s->head.data.base);
	free(s);
}

/* Takes ownership of `snapshot`. */
static struct node_source *source_new(const struct world *world, struct raft_snapshot *snapshot)
{
	struct node_source *s = xcalloc(1, sizeof(*s));

	s->refs = 1;
	s->world = world;
	s->head.last_index = snapshot->index;
	s->head.last_term = snapshot->term;
	s->head.conf_index = snapshot->configuration_index;
	s->head.conf = snapshot->configuration;
	s->head.data = snapshot->bufs[0];
	raft_free(snapshot->bufs);
	raft_free(snapshot);
	return s;
}

/* Returns whether the log still has the entries that follow `index`. */
static bool log_reaches(const struct raft_node *n, uint64_t index)
{
	struct libraft_log_start start = libraft_log_start(&n->raft);

	return index > start.compacted || index == start.snapshot_index;
}

/* Transfers */

static struct node_transfer *transfer_find(struct raft_node *n, uint64_t id)
{
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->send.to[i].id == id)
			return &n->send.to[i];
	}
	return NULL;
}

/* Returns the member's slot, reusing an idle one if necessary, or NULL if all are busy. */
static struct node_transfer *transfer_get(struct raft_node *n, uint64_t id)
{
	struct node_transfer *t = transfer_find(n, id);

	for (size_t i = 0; !t && i < LIMIT_MANAGERS; i++) {
		if (n->send.to[i].out || n->send.to[i].waits)
			continue;
		t = &n->send.to[i];
		*t = (struct node_transfer){.node = n, .id = id};
	}
	return t;
}

static void transfer_failed(struct node_transfer *t)
{
	unsigned again = t->failed++;

	t->out = NULL;
	if (again > 0)
		t->retry_ms = world_mono_ms(t->node->world) +
			      ((uint64_t)PAUSE_MS << MIN_OF(again - 1, PAUSE_DOUBLINGS));
}

static void transfer_end(struct node_transfer *t)
{
	struct raft_transport *transport = &t->node->transport;

	t->out->transfer = NULL;
	t->out = NULL;
	if (transport->end_snapshot)
		transport->end_snapshot(transport->arg, t->peer);
}

/*
 * Encodes the "begin" frame. Snapshots from releases up to 0.1 may hold an outdated configuration,
 * which is replaced here.
 */
static int begin_encode(const struct raft_node *n, struct raft_snapshot_out *out)
{
	raft_index committed = libraft_committed_configuration_index(&n->raft);
	struct raft_install_snapshot is = out->source->head;

	is.term = raft_node_term(n);
	if (committed > is.conf_index && committed <= is.last_index) {
		is.conf = *libraft_committed_configuration(&n->raft);
		is.conf_index = committed;
	}
	return raft_msg_encode_begin(&out->begin, out->from, out->to, &is, out->number);
}

static void transfer_begin(struct node_transfer *t)
{
	struct raft_node *n = t->node;
	const struct raft_server *to = node_server_find(libraft_configuration(&n->raft), t->id);
	struct raft_snapshot_out *out;

	t->waits = false;
	if (!to || node_state(n) != RAFT_LEADER)
		return;
	out = xcalloc(1, sizeof(*out));
	out->from = n->id;
	out->to = t->id;
	out->number = ++n->send.count;
	out->source = n->send.source;
	out->source->refs++;
	buf_init(&out->begin, LIMIT_FRAME);
	if (begin_encode(n, out) < 0) {
		raft_snapshot_out_free(out);
		return;
	}
	out->transfer = t;
	t->out = out;
	t->index = out->source->head.last_index;
	t->term = out->source->head.last_term;
	t->sent_ms = 0;
	(void)snprintf(t->peer, sizeof(t->peer), "%s", to->address);
	n->transport.send_snapshot(n->transport.arg, t->peer, out);
}

static void begin_all(struct raft_node *n)
{
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->send.to[i].waits)
			transfer_begin(&n->send.to[i]);
	}
}

static void send_on_read(struct raft_io_snapshot_get *get, struct raft_snapshot *snapshot,
			 int status)
{
	struct raft_node *n = container_of(get, struct raft_node, send.get);

	n->send.reading = false;
	if (status != 0)
		node_fatal(n, "reading the last snapshot", NULL);
	source_unref(n->send.source);
	n->send.source = source_new(n->world, snapshot);
	if (n->closing)
		source_unref(TAKE_PTR(n->send.source));
	else
		begin_all(n);
}

static void source_read(struct raft_node *n)
{
	if (n->send.reading)
		return;
	n->send.reading = true;
	n->send.read_index = libraft_log_start(&n->raft).snapshot_index;
	if (n->disk->snapshot_get(n->disk, &n->send.get, send_on_read) != 0)
		node_fatal(n, "reading the last snapshot", NULL);
}

/* Gives libraft an empty snapshot. When libraft sends it, io_send() calls node_send_wanted(). */
int node_send_placeholder(struct raft_node *n, struct raft_io_snapshot_get *req,
			  raft_io_snapshot_get_cb cb)
{
	struct raft_snapshot *s = raft_calloc(1, sizeof(*s));

	s->index = libraft_log_start(&n->raft).snapshot_index;
	s->term = libraft_log_start(&n->raft).snapshot_term;
	s->bufs = raft_calloc(1, sizeof(*s->bufs));
	s->n_bufs = 1;
	cb(req, s, 0);
	return 0;
}

void node_send_wanted(struct raft_node *n, uint64_t id)
{
	struct node_transfer *t = transfer_get(n, id);

	if (!t || t->out || t->waits || world_mono_ms(n->world) < t->retry_ms)
		return;
	t->waits = true;
	if (n->send.source && log_reaches(n, n->send.source->head.last_index)) {
		transfer_begin(t);
		return;
	}
	source_read(n);
	t->index = n->send.read_index;
}

/* Completion and timeouts */

void node_send_on_result(struct raft_node *n, uint64_t id,
			 const struct raft_append_entries_result *r)
{
	struct node_transfer *t = transfer_find(n, id);

	if (!t || !t->out || r->term != raft_node_term(n) || r->rejected != 0 ||
	    r->last_log_index < t->index)
		return;
	t->failed = 0;
	transfer_end(t);
}

/*
 * Times out a transfer, or probes whether the member has installed the snapshot. libraft's
 * heartbeats cannot tell, because they refer to the newest snapshot, which may be a later one.
 */
static void transfer_poll(struct node_transfer *t, uint64_t now)
{
	struct raft_node *n = t->node;
	const struct raft_server *to = node_server_find(libraft_configuration(&n->raft), t->id);

	if (!to || node_state(n) != RAFT_LEADER) {
		transfer_end(t);
	} else if (t->sent_ms != 0 && now > t->sent_ms + n->options.install_ms + t->len / PACE) {
		transfer_end(t);
		transfer_failed(t);
	} else if (t->sent_ms != 0 && now >= t->probed_ms + 2ull * n->options.heartbeat_ms) {
		t->probed_ms = now;
		node_send_empty_append(n, to, t->index, t->term);
	}
}

void node_send_tick(struct raft_node *n)
{
	uint64_t now = world_mono_ms(n->world);
	bool busy = n->send.reading;

	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->send.to[i].out)
			transfer_poll(&n->send.to[i], now);
		busy = busy || n->send.to[i].out;
	}
	if (!busy)
		source_unref(TAKE_PTR(n->send.source));
}

void node_send_stop(struct raft_node *n)
{
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->send.to[i].out)
			transfer_end(&n->send.to[i]);
	}
	source_unref(TAKE_PTR(n->send.source));
}

/*
 * Returns the last index that the member has, or will have after its pending snapshot. Returns
 * UINT64_MAX if no entries need to be kept for it.
 */
static uint64_t needed_by(const struct raft_node *n, uint64_t id, uint64_t now)
{
	raft_index match = 0;

	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		const struct node_transfer *t = &n->send.to[i];

		if (t->id == id && (t->out || t->waits))
			return t->index;
	}
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->capacity[i].id == id && now - n->capacity[i].response_ms < RECENT_MS &&
		    raft_match_index(&n->raft, id, &match) == 0 && log_reaches(n, match))
			return match;
	}
	return UINT64_MAX;
}

unsigned node_send_trailing(const struct raft_node *n, uint64_t applied)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	uint64_t now = world_mono_ms(n->world), first = applied;

	if (node_state(n) != RAFT_LEADER)
		return 1;
	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].id != n->id)
			first = MIN_OF(first, needed_by(n, c->servers[i].id, now));
	}
	/* Keep at most a snapshot's worth of log: beyond that, sending a new snapshot is faster. */
	return (unsigned)MIN_OF(
		applied - first + 1,
		(uint64_t)raft_size_trailing(
			&n->size, applied,
			MAX_OF((uint64_t)n->options.snapshot_bytes, n->size.snapshot_bytes)));
}

/* Functions for the transport */

int raft_snapshot_out_next(struct raft_snapshot_out *out, struct buf *frame)
{
	const struct raft_buffer *data;
	size_t len;

	buf_reset(frame);
	if (!out->transfer)
		return -ECANCELED;
	if (!out->begun) {
		out->begun = true;
		return buf_add(frame, out->begin.p, out->begin.len) < 0 ? -EMSGSIZE : 1;
	}
	if (!out->source)
		return 0;
	data = &out->source->head.data;
	len = MIN_OF(data->len - out->offset, (size_t)CHUNK);
	if (raft_msg_encode_chunk(frame, out->from, out->to, out->number, out->offset,
				  (const uint8_t *)data->base + out->offset, len) < 0)
		return -EMSGSIZE;
	out->offset += len;
	if (out->offset == data->len) {
		out->transfer->sent_ms = world_mono_ms(out->transfer->node->world);
		out->transfer->len = data->len;
		source_unref(TAKE_PTR(out->source));
	}
	return 1;
}

void raft_snapshot_out_free(struct raft_snapshot_out *out)
{
	if (!out)
		return;
	if (out->transfer)
		transfer_failed(out->transfer);
	source_unref(out->source);
	buf_done(&out->begin);
	free(out);
}
