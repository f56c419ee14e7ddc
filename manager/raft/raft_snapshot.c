/*
 * The state machine interface: taking and installing snapshots, and applying entries.
 *
 * To take a snapshot, the state is pinned on the event loop and encoded on the thread pool. A
 * received snapshot is decoded on the thread pool before it is passed to libraft, so that the
 * restore callback only has to swap the state in.
 */
#include "base/clock.h"
#include "manager/raft/raft_impl.h"

#include <limits.h>
#include <string.h>

#include "base/frame.h"
#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_genesis.h"

/* Taking a snapshot */

/* Returns how many bytes of log trigger the next snapshot. */
static uint64_t snapshot_bound(const struct raft_node *n)
{
	return MAX_OF((uint64_t)n->options.snapshot_bytes, n->size.snapshot_bytes);
}

/*
 * libraft 0.22.1 records a committed configuration one event after applying it, and may take a
 * snapshot in between. That snapshot would hold the previous configuration, so after a restart this
 * member would disagree with the others about the voters. Returns true in that window; libraft
 * retries on its next event.
 */
static bool configuration_is_behind(const struct raft_node *n)
{
	uint64_t applied = raft_last_applied((struct raft *)&n->raft);
	uint64_t open = libraft_pending_configuration_index(&n->raft);

	return (open != 0 && open <= applied) ||
	       libraft_committed_configuration_index(&n->raft) > applied;
}

void node_snapshot_set_interval(struct raft_node *n)
{
	raft_set_snapshot_threshold(&n->raft, n->interval > 0 && n->interval < UINT_MAX
						      ? (unsigned)n->interval
						      : UINT_MAX);
}

void raft_node_set_snapshots(struct raft_node *n, uint64_t interval, uint64_t trailing)
{
	n->interval = interval;
	n->trailing = trailing;
	node_snapshot_set_interval(n);
	node_timer_wake(n);
}

/* A snapshot being sent is held in memory, so defer the next unless the log has grown a lot. */
static bool another_is_sent(const struct raft_node *n)
{
	return (n->send.source || n->send.reading) &&
	       raft_size_since(&n->size) < 2 * snapshot_bound(n);
}

/* A snapshot cannot replace unapplied entries, which would therefore trigger one after another. */
static bool is_mostly_backlog(const struct raft_node *n)
{
	return node_has_backlog(n) &&
	       raft_size_until(&n->size, raft_commit_index(&n->raft)) < snapshot_bound(n);
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct raft_node *n = fsm->data;
	unsigned trailing;

	if (configuration_is_behind(n) || another_is_sent(n) || is_mostly_backlog(n))
		return RAFT_BUSY;
	/* Convert the byte limit on the trailing log to the entry count that libraft needs. */
	node_snapshot_set_interval(n);
	trailing = raft_size_trailing(&n->size, raft_last_applied(&n->raft),
				      n->options.trailing_bytes);
	if (n->trailing > 0)
		trailing = (unsigned)MIN_OF(n->trailing, (uint64_t)trailing);
	raft_set_snapshot_trailing(&n->raft, trailing);
	/* The state cannot have grown by much more than the log. */
	n->take.expected = MIN_OF(n->size.snapshot_bytes + raft_size_since(&n->size),
				  (uint64_t)LIMIT_SNAPSHOT);
	raft_size_snapshot(&n->size, raft_last_applied(&n->raft));
	n->take.begin_ms = world_mono_ms(n->world);
	n->take.pin = n->state.snapshot_pin(n->state.arg);
	/* The buffer is filled in later, on the thread pool; see node_snapshot_put(). */
	*bufs = raft_calloc(1, sizeof(**bufs));
	*n_bufs = 1;
	return *bufs ? 0 : RAFT_NOMEM;
}

static int fsm_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct raft_node *n = fsm->data;

	buf_done(&n->take.bytes);
	raft_free(*bufs);
	*bufs = NULL;
	*n_bufs = 0;
	return 0;
}

static void take_run(struct world_work *work)
{
	struct node_take *t = container_of(work, struct node_take, work);
	struct raft_node *n = container_of(t, struct raft_node, take);

	raft_genesis_begin(&t->bytes); /* a genesis state has the format of a snapshot */
	t->status = n->state.snapshot_encode(n->state.arg, t->pin, &t->bytes);
	if (t->status == 0)
		t->status = raft_genesis_end(&t->bytes);
}

static void take_finish(struct raft_node *n, int status)
{
	struct node_take *t = &n->take;

	t->busy = false;
	if (status == 0)
		histogram_add(&n->counters.snapshots,
			      (int64_t)(world_mono_ms(n->world) - t->begin_ms) * NS_PER_MS);
	node_enter(n);
	raft_heap_defer_begin(); /* libraft frees the compacted entries */
	t->cb(t->req, status);
	raft_heap_defer_end(n->world);
	node_leave(n);
}

/* libraft is about to compact the log. Members may now need more than when the snapshot began. */
static void cut_log(struct raft_node *n, uint64_t index)
{
	unsigned trailing = MAX_OF(n->take.trailing, node_send_trailing(n, index));

	raft_set_snapshot_trailing(&n->raft, trailing);
	if (index > trailing)
		raft_size_forget(&n->size, index - trailing);
}

static void snapshot_on_put(struct raft_io_snapshot_put *put, int status)
{
	struct node_take *t = container_of(put, struct node_take, put);
	struct raft_node *n = container_of(t, struct raft_node, take);

	if (status != 0 && status != RAFT_CANCELED)
		node_fatal(n, "storing a snapshot", NULL);
	/* The storage has already zeroed the buffer; doing it again would stall the event loop. */
	if (status == 0)
		t->bytes.secret = false;
	if (status == 0 && !n->closing) {
		n->size.snapshot_bytes = t->bytes.len;
		n->last_snapshot.index = t->snapshot->index;
		n->last_snapshot.term = t->snapshot->term;
		cut_log(n, t->snapshot->index);
	}
	take_finish(n, status);
	if (!n->closing)
		node_install_maybe_deliver(n);
}

/*
 * libraft cannot handle a failed snapshot, so report success but keep the whole log. Transfers and
 * restarts go on using the last stored snapshot. The next attempt comes when the log has grown by
 * the usual amount again.
 */
static void take_failed(struct raft_node *n)
{
	if (n->take.status == -EMSGSIZE)
		log_error("raft: the swarm's state exceeds the snapshot size limit (%u MiB), so "
			  "this manager's log will keep growing; remove unused services, secrets "
			  "or configs",
			  LIMIT_SNAPSHOT >> 20);
	else
		log_error("raft: cannot write a snapshot of the swarm's state: %s; this manager's "
			  "log will grow until a snapshot succeeds",
			  strerror(-n->take.status));
	buf_done(&n->take.bytes);
	raft_set_snapshot_trailing(&n->raft, UINT_MAX);
	take_finish(n, 0);
	if (!n->closing)
		node_install_maybe_deliver(n);
}

static void take_done(struct world_work *work)
{
	struct node_take *t = container_of(work, struct node_take, work);
	struct raft_node *n = container_of(t, struct raft_node, take);

	n->state.snapshot_unpin(n->state.arg, t->pin);
	t->pin = NULL;
	if (n->closing) {
		take_finish(n, RAFT_CANCELED);
		n->jobs--;
		node_io_maybe_closed(n);
		return;
	}
	n->jobs--;
	if (t->status < 0) {
		take_failed(n);
		return;
	}
	t->snapshot->bufs[0] = (struct raft_buffer){.base = t->bytes.p, .len = t->bytes.len};
	if (n->disk->snapshot_put(n->disk, t->trailing, &t->put, t->snapshot, snapshot_on_put) != 0)
		node_fatal(n, "storing a snapshot", NULL);
}

static int put_install(struct raft_node *n, struct raft_io_snapshot_put *req,
		       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);

int node_snapshot_put(struct raft_node *n, unsigned trailing, struct raft_io_snapshot_put *req,
		      const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct node_take *t = &n->take;

	if (trailing == 0)
		return put_install(n, req, snapshot, cb);
	t->busy = true;
	t->trailing = trailing;
	t->snapshot = snapshot;
	t->req = req;
	t->cb = cb;
	t->work = (struct world_work){.run = take_run, .done = take_done};
	t->bytes = BUF_SECRET(LIMIT_SNAPSHOT);
	/* Growing would hold two copies for a moment, whereas unused pages take no memory. */
	(void)buf_reserve(&t->bytes, t->expected);
	n->jobs++;
	world_work(n->world, &t->work);
	return 0;
}

void raft_node_request_snapshot(struct raft_node *n)
{
	if (!n->take.busy)
		raft_set_snapshot_threshold(&n->raft, 1);
	node_timer_wake(n);
}

void node_snapshot_maybe_take(struct raft_node *n)
{
	if (raft_size_since(&n->size) >= snapshot_bound(n))
		raft_node_request_snapshot(n);
}

/* Installing a snapshot */

void node_install_drop(struct raft_node *n)
{
	struct node_install *in = &n->install;

	if (in->prepared)
		n->state.restore_discard(n->state.arg, in->prepared);
	raft_msg_done(&in->begin);
	if (in->bytes.p)
		raft_heap_free_later(n->world, buf_take(&in->bytes));
	memset(in, 0, sizeof(*in));
}

static int raft_snapshot_prepare(struct raft_node *n, const void *p, size_t len, void **ret,
				 struct err *e)
{
	const uint8_t *head = p;
	size_t pad;

	if (len < SNAPSHOT_HEAD_LEN || head[0] != SNAPSHOT_VERSION)
		return err_set(e, -EBADMSG,
			       "the snapshot's format is not supported by this version");
	len -= SNAPSHOT_HEAD_LEN;
	pad = head[SNAPSHOT_HEAD_PAD];
	if (pad > 7 || pad > len)
		return err_set(e, -EBADMSG, "the snapshot is damaged: its padding is invalid");
	return n->state.restore_prepare(n->state.arg, head + SNAPSHOT_HEAD_LEN, len - pad, ret, e);
}

static void install_run(struct world_work *work)
{
	struct node_install *in = container_of(work, struct node_install, work);
	struct raft_node *n = container_of(in, struct raft_node, install);

	in->status = raft_snapshot_prepare(n, in->bytes.p, in->bytes.len, &in->prepared, &in->err);
}

static void install_done(struct world_work *work)
{
	struct node_install *in = container_of(work, struct node_install, work);
	struct raft_node *n = container_of(in, struct raft_node, install);

	n->jobs--;
	if (n->closing) {
		node_install_drop(n);
		node_io_maybe_closed(n);
		return;
	}
	if (in->status < 0) {
		log_error("raft: cannot read the snapshot from %s: %s", in->peer,
			  err_text(&in->err));
		node_install_drop(n);
		return;
	}
	in->stage = INSTALL_READY;
	node_install_maybe_deliver(n);
}

/*
 * Passes a decoded snapshot to libraft once it is idle. libraft 0.22.1 misbehaves and leaks if a
 * snapshot arrives while it is taking or installing another.
 */
void node_install_maybe_deliver(struct raft_node *n)
{
	struct node_install *in = &n->install;
	struct raft_message *m = &in->begin.message;

	if (in->stage != INSTALL_READY || n->take.busy || libraft_is_installing(&n->raft))
		return;
	if (m->install_snapshot.term < raft_node_term(n) ||
	    (node_state(n) == RAFT_LEADER && m->install_snapshot.term == raft_node_term(n))) {
		node_install_drop(n);
		return;
	}
	in->base = in->bytes.p;
	m->install_snapshot.data = (struct raft_buffer){.base = in->bytes.p, .len = in->bytes.len};
	(void)buf_take(&in->bytes);
	in->begin.kind = 0; /* libraft now owns the message's contents */
	in->stage = INSTALL_STORING;
	m->server_address = in->peer;
	node_enter(n);
	n->recv(&n->io, m);
	node_leave(n);
	/* If libraft did not store the snapshot, it had newer state and has freed it. */
	if (n->install.stage == INSTALL_STORING && !n->install.req)
		node_install_drop(n);
}

static void on_install_put(struct raft_io_snapshot_put *put, int status)
{
	struct node_install *in = container_of(put, struct node_install, put);
	struct raft_node *n = container_of(in, struct raft_node, install);
	struct raft_io_snapshot_put *req = in->req;
	raft_io_snapshot_put_cb cb = in->cb;

	if (status != 0 && status != RAFT_CANCELED)
		node_fatal(n, "storing a snapshot from the leader", NULL);
	node_enter(n);
	raft_heap_defer_begin(); /* libraft frees the whole log */
	cb(req, status);
	raft_heap_defer_end(n->world);
	node_leave(n);
	if (n->install.stage == INSTALL_STORING)
		node_install_drop(n);
}

static int put_install(struct raft_node *n, struct raft_io_snapshot_put *req,
		       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct node_install *in = &n->install;

	in->req = req;
	in->cb = cb;
	n->last_snapshot.index = snapshot->index;
	n->last_snapshot.term = snapshot->term;
	raft_size_reset(&n->size, snapshot->index + 1);
	n->size.snapshot_bytes = snapshot->bufs[0].len;
	if (n->disk->snapshot_put(n->disk, 0, &in->put, snapshot, on_install_put) != 0)
		node_fatal(n, "storing a snapshot from the leader", NULL);
	return 0;
}

/* Takes ownership of `buf`. At startup the snapshot has not been decoded yet. */
static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	struct raft_node *n = fsm->data;
	struct node_install *in = &n->install;
	uint64_t index = MAX_OF(raft_commit_index(&n->raft), n->last_snapshot.index);
	void *prepared = NULL;

	if (in->stage == INSTALL_STORING && in->base == buf->base)
		prepared = TAKE_PTR(in->prepared);
	else if (raft_snapshot_prepare(n, buf->base, buf->len, &prepared, &n->load_err) < 0)
		return RAFT_CORRUPT;
	/*
	 * Count the snapshot's last entry as applied: an idle cluster may not append another soon.
	 */
	n->applied_term = in->stage == INSTALL_STORING
				  ? in->begin.message.install_snapshot.last_term
				  : n->last_snapshot.term;
	n->state.restore_commit(n->state.arg, prepared, index);
	if (in->stage == INSTALL_STORING)
		free(buf->base); /* already zeroed by the storage */
	else
		raft_free(buf->base);
	buf->base = NULL;
	return 0;
}

static void begin_install(struct raft_node *n, const char *peer, struct raft_msg *msg)
{
	struct node_install *in = &n->install;

	node_install_drop(n);
	in->stage = INSTALL_RECEIVING;
	in->begin = *msg;
	in->bytes = BUF_SECRET(msg->message.install_snapshot.data.len);
	(void)buf_reserve(&in->bytes, in->bytes.max);
	(void)snprintf(in->peer, sizeof(in->peer), "%s", peer);
	memset(msg, 0, sizeof(*msg));
}

/* Treats a snapshot chunk as a heartbeat, since real ones may be delayed by the transfer. */
static void chunk_as_heartbeat(struct raft_node *n)
{
	if (node_state(n) != RAFT_FOLLOWER ||
	    n->install.begin.message.install_snapshot.term != raft_node_term(n))
		return;
	n->contact_ms = world_mono_ms(n->world);
	libraft_restart_election_timer(&n->raft, n->contact_ms);
}

static int add_chunk(struct raft_node *n, const char *peer, const struct raft_msg *msg,
		     struct err *e)
{
	struct node_install *in = &n->install;

	if (in->stage != INSTALL_RECEIVING || in->begin.transfer != msg->transfer ||
	    in->begin.from != msg->from)
		return 0;
	if (in->bytes.len != msg->offset || buf_add(&in->bytes, msg->chunk, msg->chunk_len) < 0) {
		node_install_drop(n);
		return err_set(e, -EBADMSG,
			       "a chunk of the snapshot from %s has the wrong offset or size",
			       peer);
	}
	chunk_as_heartbeat(n);
	if (in->bytes.len < in->bytes.max)
		return 0;
	in->stage = INSTALL_PREPARING;
	in->work = (struct world_work){.run = install_run, .done = install_done};
	n->jobs++;
	world_work(n->world, &in->work);
	return 0;
}

int node_snapshot_receive(struct raft_node *n, const char *peer, struct raft_msg *msg,
			  struct err *e)
{
	if (msg->kind == RAFT_MSG_SNAPSHOT_CHUNK)
		return add_chunk(n, peer, msg, e);
	if (n->install.stage > INSTALL_RECEIVING) {
		raft_msg_done(msg);
		return 0;
	}
	if (msg->message.install_snapshot.data.len < SNAPSHOT_HEAD_LEN) {
		raft_msg_done(msg);
		return err_set(e, -EBADMSG, "the snapshot from %s is empty", peer);
	}
	begin_install(n, peer, msg);
	return 0;
}

/* Applying entries */

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
	struct raft_node *n = fsm->data;
	struct node_proposal *p = &n->proposal;
	uint64_t index = raft_last_applied(&n->raft) + 1;
	const uint8_t *head = buf->base;
	uint64_t nonce, version = 0;
	uint32_t len;
	bool own;
	int status = 0;

	*result = NULL;
	if (buf->len < ENVELOPE_LEN || head[0] != ENVELOPE_VERSION)
		node_fatal(n, "applying a raft entry",
			   "it was written by another version of shoald");
	len = le32_get(head + 4);
	nonce = le64_get(head + 8);
	n->applied_term = le64_get(head + 16);
	if (len > buf->len - ENVELOPE_LEN)
		node_fatal(n, "applying a raft entry", "its length is invalid");
	own = p->busy && !p->applied && p->nonce == nonce;
	if (head[1] == ENVELOPE_BATCH)
		status = n->state.apply(n->state.arg, index, head + ENVELOPE_LEN, len, own,
					&version);
	if (own) {
		p->applied = true;
		p->status = status;
		p->version = version;
	}
	return 0;
}

void node_fsm_init(struct raft_node *n)
{
	n->fsm = (struct raft_fsm){
		.version = 2,
		.data = n,
		.apply = fsm_apply,
		.snapshot = fsm_snapshot,
		.snapshot_finalize = fsm_snapshot_finalize,
		.restore = fsm_restore,
	};
}
