/*
 * The raft_io that libraft calls.
 *
 * It sits between libraft and the storage. It encodes outgoing messages as frames, checks storage
 * results before libraft sees them, tracks the log's size, and routes snapshots through the thread
 * pool. It works with any storage, real or simulated.
 */
#include <raft.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stream.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/raft/raft_impl.h"

static struct raft_node *node_of(struct raft_io *io)
{
	return container_of(io, struct raft_node, io);
}

static int disk_result(struct raft_node *n, int rv, const char *what)
{
	if (rv != 0 && rv != RAFT_CANCELED)
		node_fatal(n, what, NULL);
	return rv;
}

static int io_init(struct raft_io *io, raft_id id, const char *address)
{
	struct raft_node *n = node_of(io);
	int rv = n->disk->init(n->disk, id, address);

	if (rv != 0)
		memcpy(io->errmsg, n->disk->errmsg, sizeof(io->errmsg));
	return rv;
}

void node_io_maybe_closed(struct raft_node *n)
{
	raft_io_close_cb cb = n->io_closed;

	if (!cb || !n->disk_closed || n->jobs > 0)
		return;
	n->io_closed = NULL;
	cb(&n->io);
}

static void disk_closed(struct raft_io *disk)
{
	struct raft_node *n = disk->data;

	n->disk_closed = true;
	node_io_maybe_closed(n);
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
	struct raft_node *n = node_of(io);

	n->io_closed = cb;
	n->disk->close(n->disk, disk_closed);
}

static bool is_sole_voter(const struct raft_configuration *c, raft_id id)
{
	unsigned voters = 0;
	bool own = false;

	for (unsigned i = 0; i < c->n; i++) {
		voters += c->servers[i].role == RAFT_VOTER;
		own = own || (c->servers[i].role == RAFT_VOTER && c->servers[i].id == id);
	}
	return own && voters == 1;
}

/* Returns whether this member is the only voter in the latest stored configuration. */
static bool starts_alone(const struct raft_node *n, const struct raft_snapshot *snapshot,
			 const struct raft_entry *entries, size_t count)
{
	struct raft_configuration c;
	bool alone;

	for (; count > 0; count--) {
		if (entries[count - 1].type != RAFT_CHANGE)
			continue;
		if (raft_configuration_decode(&entries[count - 1].buf, &c) != 0)
			return false;
		alone = is_sole_voter(&c, n->id);
		raft_configuration_close(&c);
		return alone;
	}
	return snapshot && is_sole_voter(&snapshot->configuration, n->id);
}

/*
 * A sole voter becomes leader as soon as it starts, and libraft 0.22.1 does not start a new term
 * for that. After a crash it could reuse an index and term for a different entry, while a member
 * that was catching up still holds the original.
 */
static int raise_term(struct raft_node *n, raft_term *term, raft_id *voted_for)
{
	int rv = n->disk->set_term(n->disk, *term + 1);

	if (rv == 0)
		rv = n->disk->set_vote(n->disk, n->id);
	if (rv == 0) {
		*term += 1;
		*voted_for = n->id;
	}
	return rv;
}

/*
 * Repairs a snapshot with an outdated configuration, which releases up to 0.1 could store because
 * they missed some commits. Uses the latest configuration entry that the snapshot covers, if the
 * log still has it.
 */
static void snapshot_repair_configuration(struct raft_snapshot *s, raft_index start,
					  const struct raft_entry *entries, size_t count)
{
	struct raft_configuration c;

	for (; count > 0 && start + count - 1 > s->configuration_index; count--) {
		if (start + count - 1 > s->index || entries[count - 1].type != RAFT_CHANGE)
			continue;
		if (raft_configuration_decode(&entries[count - 1].buf, &c) != 0)
			return;
		raft_configuration_close(&s->configuration);
		s->configuration = c;
		s->configuration_index = start + count - 1;
	}
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		   struct raft_snapshot **snapshot, raft_index *start_index,
		   struct raft_entry *entries[], size_t *n_entries)
{
	struct raft_node *n = node_of(io);
	int rv = n->disk->load(n->disk, term, voted_for, snapshot, start_index, entries, n_entries);

	if (rv != 0) {
		memcpy(io->errmsg, n->disk->errmsg, sizeof(io->errmsg));
		return rv;
	}
	if (*snapshot)
		snapshot_repair_configuration(*snapshot, *start_index, *entries, *n_entries);
	if (starts_alone(n, *snapshot, *entries, *n_entries) && raise_term(n, term, voted_for) != 0)
		node_fatal(n, "storing the raft term", NULL);
	raft_size_reset(&n->size, *start_index);
	for (size_t i = 0; i < *n_entries; i++)
		raft_size_add(&n->size, (*entries)[i].buf.len);
	if (*snapshot) {
		raft_size_snapshot(&n->size, (*snapshot)->index);
		n->last_snapshot.index = (*snapshot)->index;
		n->last_snapshot.term = (*snapshot)->term;
		n->size.snapshot_bytes = (*snapshot)->bufs[0].len;
	}
	return 0;
}

/* The storage delivers neither ticks (raft_timer.c) nor messages (raft_node_receive()). */
static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct raft_node *n = node_of(io);

	(void)msecs;
	n->tick = tick;
	n->recv = recv;
	n->begun_ms = world_mono_ms(n->world);
	return n->disk->start(n->disk, 0, NULL, NULL);
}

static int io_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
	struct raft_node *n = node_of(io);

	return n->disk->bootstrap(n->disk, conf);
}

static int io_set_term(struct raft_io *io, raft_term term)
{
	struct raft_node *n = node_of(io);

	return disk_result(n, n->disk->set_term(n->disk, term), "storing the raft term");
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
	struct raft_node *n = node_of(io);

	return disk_result(n, n->disk->set_vote(n->disk, id), "storing the raft vote");
}

struct node_append {
	struct raft_io_append put;
	struct raft_io_append *req;
	struct raft_node *node;
};

static void io_on_append(struct raft_io_append *put, int status)
{
	struct node_append *a = container_of(put, struct node_append, put);
	struct raft_io_append *req = a->req;
	struct raft_node *n = a->node;

	free(a);
	(void)disk_result(n, status, "appending to the raft log");
	node_enter(n);
	req->cb(req, status);
	node_backlog_stored(n);
	node_leave(n);
}

static int io_append(struct raft_io *io, struct raft_io_append *req,
		     const struct raft_entry entries[], unsigned count, raft_io_append_cb cb)
{
	struct raft_node *n = node_of(io);
	struct node_append *a = xcalloc(1, sizeof(*a));

	a->req = req;
	a->node = n;
	req->cb = cb;
	for (unsigned i = 0; i < count; i++)
		raft_size_add(&n->size, entries[i].buf.len);
	return disk_result(n, n->disk->append(n->disk, &a->put, entries, count, io_on_append),
			   "appending to the raft log");
}

static int io_truncate(struct raft_io *io, raft_index index)
{
	struct raft_node *n = node_of(io);

	raft_size_truncate(&n->size, index);
	return disk_result(n, n->disk->truncate(n->disk, index), "truncating the raft log");
}

static int io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
			   const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	return node_snapshot_put(node_of(io), trailing, req, snapshot, cb);
}

static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
			   raft_io_snapshot_get_cb cb)
{
	return node_send_placeholder(node_of(io), req, cb);
}

/*
 * Returns whether the leader is demoting the only other voter. If only that member stored the
 * entry, it would neither campaign nor vote for the leader's shorter log, so no election could end.
 */
static bool is_becoming_sole_voter(const struct raft_node *n)
{
	return is_sole_voter(libraft_configuration(&n->raft), n->id) &&
	       !is_sole_voter(libraft_committed_configuration(&n->raft), n->id);
}

/*
 * Sends an AppendEntries as one or more self-contained frames, up to LIMIT_RAFT_SEND bytes; the
 * rest is sent later. Under backpressure it sends only a heartbeat, because libraft resends entries
 * until they are acknowledged and the copies would pile up. While libraft probes a member, it
 * repeats the same entries with every heartbeat, which alone can keep a slow link saturated.
 */
static void send_append(struct raft_node *n, const struct raft_message *m)
{
	auto_buf frame = BUF_SECRET(LIMIT_FRAME);
	const struct raft_append_entries *ae = &m->append_entries;
	const struct raft_transport *t = &n->transport;
	bool full = is_becoming_sole_voter(n) ||
		    (ae->n_entries > 0 && t->is_busy &&
		     t->is_busy(t->arg, m->server_address, node_append_is_repeat(n, m)));
	size_t sent = 0;
	unsigned first = 0;

	do {
		unsigned count = full ? 0 : raft_msg_fit(ae, first);

		buf_reset(&frame);
		if (raft_msg_encode(&frame, n->id, m, first, count) < 0)
			return;
		t->send(t->arg, m->server_address, frame.p, frame.len);
		sent += frame.len;
		first += count;
	} while (!full && first < ae->n_entries && sent < LIMIT_RAFT_SEND);
	node_append_sent(n, m, first);
}

void node_send_message(struct raft_node *n, const struct raft_message *m)
{
	auto_buf frame = BUF_INIT(LIMIT_FRAME);

	if (raft_msg_encode(&frame, n->id, m, 0, 0) == 0)
		n->transport.send(n->transport.arg, m->server_address, frame.p, frame.len);
}

/* Logs outgoing vote and pre-vote messages. */
static void vote_log(const struct raft_message *m)
{
	const struct raft_request_vote *request = &m->request_vote;
	const struct raft_request_vote_result *result = &m->request_vote_result;

	if (m->type == RAFT_REQUEST_VOTE)
		log_debug("raft: asking %s for its %s in term %llu", m->server_address,
			  request->pre_vote ? "pre-vote" : "vote", request->term);
	else if (m->type == RAFT_REQUEST_VOTE_RESULT)
		log_debug("raft: %s %s the %s in term %llu",
			  result->vote_granted ? "gives" : "refuses", m->server_address,
			  result->pre_vote ? "pre-vote" : "vote", result->term);
}

/*
 * libraft 0.22.1 answers a pre-vote with the request's term, even if it refuses because its own is
 * higher. The candidate would never learn that term. If it has the newest log and needs our vote,
 * nobody could be elected. So the response carries the higher term, which the candidate adopts.
 */
static void send_vote_result(struct raft_node *n, const struct raft_message *m)
{
	struct raft_message corrected = *m;
	struct raft_request_vote_result *r = &corrected.request_vote_result;

	if (r->pre_vote && !r->vote_granted)
		r->term = MAX_OF(r->term, raft_current_term(&n->raft));
	node_send_message(n, &corrected);
}

/*
 * Returns whether the message is for a member that needs the snapshot. libraft 0.22.1 mistakes a
 * snapshot at index 1, with which a restored swarm begins, for the first entry. It would send a
 * member with an empty log nothing but heartbeats.
 */
static bool needs_snapshot(const struct raft_node *n, const struct raft_message *m)
{
	return m->type == RAFT_INSTALL_SNAPSHOT ||
	       (m->type == RAFT_APPEND_ENTRIES && m->append_entries.prev_log_index == 0 &&
		libraft_log_start(&n->raft).compacted > 0);
}

static int io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
		   raft_io_send_cb cb)
{
	struct raft_node *n = node_of(io);

	vote_log(m);
	if (n->closing)
		;
	else if (needs_snapshot(n, m))
		node_send_wanted(n, m->server_id);
	else if (m->type == RAFT_APPEND_ENTRIES)
		send_append(n, m);
	else if (m->type == RAFT_REQUEST_VOTE_RESULT)
		send_vote_result(n, m);
	else
		node_send_message(n, m);
	req->cb = cb;
	cb(req, 0);
	return 0;
}

static raft_time io_time(struct raft_io *io)
{
	return world_mono_ms(node_of(io)->world);
}

static int io_random(struct raft_io *io, int min, int max)
{
	uint64_t r = world_random_u64(node_of(io)->world);

	return min + (int)(r % (uint64_t)(max - min));
}

void node_io_init(struct raft_node *n)
{
	n->disk->data = n;
	n->io = (struct raft_io){
		.version = 2,
		.init = io_init,
		.close = io_close,
		.load = io_load,
		.start = io_start,
		.bootstrap = io_bootstrap,
		.set_term = io_set_term,
		.set_vote = io_set_vote,
		.send = io_send,
		.append = io_append,
		.truncate = io_truncate,
		.snapshot_put = io_snapshot_put,
		.snapshot_get = io_snapshot_get,
		.time = io_time,
		.random = io_random,
	};
}
