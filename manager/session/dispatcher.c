/*
 * Session lifecycle, incoming messages and the pacing of updates; see dispatcher.h.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/hash_sparse.h"
#include "base/id.h"
#include "base/limits/swarm/report.h"
#include "base/limits/swarm/stream.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/data/data.h"
#include "manager/session/dispatcher_impl.h"
#include "manager/rules/cluster/managers.h"
#include "manager/session/sharing.h"
#include "manager/session/usage.h"

/* The interval between table updates to one session. It grows with the number of sessions. */
#define FLUSH_PACE_MS 100u
#define FLUSH_PACE_MIN_MS 10u
#define FLUSH_SESSIONS_PER_MS 2
/* Limits per event-loop iteration: sessions, milliseconds and bytes of tables. */
#define FLUSH_TURN 200
#define FLUSH_TURN_MS 3
#define FLUSH_TURN_BYTES (1u << 20)
#define CHECK_MS 250
#define DIGEST_MS 60000
#define BEATS_LOST 3
#define LEADERLESS_MS 3000 /* close all sessions after this long without a leader */

#define TO(state) (1u << SESSION_STATE_##state)

void session_state_set(struct session *s, enum session_state to)
{
	static const unsigned legal[] = {
		[SESSION_STATE_NEW] = TO(CONFIRMING) | TO(OPEN) | TO(ABANDONED) | TO(DETACHED),
		[SESSION_STATE_CONFIRMING] = TO(OPEN) | TO(NEW),
		[SESSION_STATE_OPEN] = TO(LEAVING) | TO(DETACHED),
		[SESSION_STATE_LEAVING] = TO(DETACHED),
		[SESSION_STATE_ABANDONED] = TO(DETACHED),
		[SESSION_STATE_DETACHED] = 0,
	};

	assert(legal[s->state] & (1u << to));
	s->state = to;
}

static uint64_t dispatcher_now_ms(struct dispatcher *d)
{
	return world_mono_ms(manager_world(d->manager));
}

static struct session *dispatcher_session_of(struct dispatcher *d, const char *node)
{
	struct session *s;

	HASH_FIND_STR(d->sessions, node, s);
	return s;
}

struct session *session_find_open(struct dispatcher *d, const char *node)
{
	struct session *s = node ? dispatcher_session_of(d, node) : NULL;

	return s && session_is_open(s) ? s : NULL;
}

bool dispatcher_has(struct dispatcher *d, const char *node)
{
	return dispatcher_session_of(d, node) != NULL;
}

bool session_decode(struct session *s, const struct frame_view *f, const struct table *t, void *ret)
{
	if (tlv_read(t, f->payload, f->len, ret, NULL) == 0)
		return true;
	stream_close(s->stream, -EPROTO, "malformed message");
	return false;
}

void session_send(struct session *s, enum session_frame type, const struct table *t,
		  const void *message)
{
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);

	if (tlv_write(t, message, &bytes) < 0 ||
	    stream_send_copy(s->stream, (uint16_t)type, bytes.p, bytes.len) < 0)
		stream_close(s->stream, -ENOBUFS, "the agent is not reading its messages");
}

/*
 * Returns the node's Raft ID. Prefers the ID in the current configuration, because a node discards
 * its log when it is given a different one.
 */
static uint64_t member_now(struct manager *m, const struct node *n)
{
	const struct raft_member *v;
	size_t count = raft_node_members(manager_raft(m), &v);

	for (size_t i = 0; i < count; i++)
		if (strcmp(v[i].node, n->o.id) == 0)
			return v[i].id;
	return n->manager ? n->manager->raft_id : SESSION_NO_MEMBER;
}

void session_welcome(struct session *s, enum session_frame type)
{
	struct store *store = manager_store(s->dispatcher->manager);
	const struct cluster *c = store_cluster(store);
	const struct node *n = store_node(store, s->node);
	struct session_welcome w = {.heartbeat_ms =
					    (uint32_t)liveness_beat_ms(s->dispatcher->liveness),
				    .data_port = c && c->data_port ? c->data_port : 4789};

	w.registrations = w.withdraws = w.reports_failures = true;
	w.version = store_version(store);
	managers_list(store, &w.managers.v, &w.managers.n);
	if (c) {
		table_copy(&generation_table, &w.generation, &c->generation);
		session_trust_welcome(s, c, &w);
	}
	if (n)
		table_copy(&node_spec_table, &w.spec, &n->spec);
	if (n && n->spec.role == ROLE_MANAGER)
		w.raft_id = member_now(s->dispatcher->manager, n);
	session_send(s, type, &session_welcome_table, &w);
	table_done(&session_welcome_table, &w);
}

void dispatcher_data(struct manager *m, const char *node, const struct data_request *r)
{
	struct session *s = session_find_open(manager_services(m)->dispatcher, node);

	if (s)
		session_send(s, SESSION_DATA, &data_request_table, r);
}

void dispatcher_send(struct dispatcher *d, const char *node, struct frame *f)
{
	struct session *s = node ? dispatcher_session_of(d, node) : d->sessions;

	for (; s; s = node ? NULL : s->hh.next)
		if (session_is_open(s) && stream_writable(s->stream))
			(void)stream_send(s->stream, f);
}

/* Pacing */

static void flush_arm(struct dispatcher *d, uint64_t at_ms)
{
	uint64_t now = dispatcher_now_ms(d);

	if (d->flush_at_ms && d->flush_at_ms <= at_ms)
		return;
	d->flush_at_ms = MAX_OF(at_ms, (uint64_t)1);
	world_timer_start(manager_world(d->manager), &d->flush, at_ms > now ? at_ms - now : 0);
}

static void queue_add(struct dispatcher *d, struct session *s)
{
	s->queued = true;
	d->n_queued++;
	DL_APPEND2(d->queue, s, queue_prev, queue_next);
}

static void session_unqueue(struct session *s)
{
	if (!s->queued)
		return;
	s->queued = false;
	s->dispatcher->n_queued--;
	DL_DELETE2(s->dispatcher->queue, s, queue_prev, queue_next);
}

/* Changes are batched for longer if there are many sessions or the agent is still busy. */
static unsigned session_pace_ms(const struct session *s)
{
	unsigned ms =
		FLUSH_PACE_MIN_MS + HASH_COUNT(s->dispatcher->sessions) / FLUSH_SESSIONS_PER_MS;

	return s->keeps_up ? MIN_OF(ms, FLUSH_PACE_MS) : FLUSH_PACE_MS;
}

uint64_t session_due_ms(const struct session *s)
{
	if ((s->due & (DUE_COMPLETE | DUE_REGISTRATIONS | DUE_WELCOME | DUE_VOLUMES)) ||
	    s->assign == ASSIGN_DUE || !s->last_tables_ms || session_proxy_is_sending(s))
		return 0;
	return s->last_tables_ms + session_pace_ms(s);
}

static bool dispatcher_turn_is_over(struct dispatcher *d, unsigned sessions, uint64_t since_ms)
{
	return sessions >= FLUSH_TURN || d->turn_bytes >= FLUSH_TURN_BYTES ||
	       dispatcher_now_ms(d) - since_ms >= FLUSH_TURN_MS;
}

static void dispatcher_flush_fire(struct world_timer *t)
{
	struct dispatcher *d = container_of(t, struct dispatcher, flush);
	uint64_t now = dispatcher_now_ms(d), next = UINT64_MAX;
	size_t waiting = d->n_queued;
	unsigned turn = 0;
	bool over = false;

	d->flush_at_ms = 0;
	d->turn_bytes = 0;
	while (d->queue && waiting-- > 0 && !over) {
		struct session *s = d->queue;
		uint64_t due = session_due_ms(s);

		session_unqueue(s);
		if (due > now) { /* not due yet; others in the queue may be */
			next = MIN_OF(next, due);
			queue_add(d, s);
			continue;
		}
		session_flush(s);
		over = dispatcher_turn_is_over(d, ++turn, now);
	}
	if (over && d->queue)
		next = now;
	if (next != UINT64_MAX)
		flush_arm(d, next);
}

void session_queue(struct session *s)
{
	if (!s->queued)
		queue_add(s->dispatcher, s);
	flush_arm(s->dispatcher, session_due_ms(s));
}

void session_schedule(struct session *s, unsigned due)
{
	if (!s || !session_is_open(s))
		return;
	s->due |= due;
	session_queue(s);
}

/* Detaches a session that has closed or been replaced, or whose dispatcher is being freed. */
static void session_detach(struct session *s)
{
	session_unqueue(s);
	session_pace_clear(s);
	session_reports_drop(s);
	HASH_DEL(s->dispatcher->sessions, s);
	liveness_disconnected(s->dispatcher->liveness, s->node);
	names_clear(&s->dirty);
	names_clear(&s->secrets);
	names_clear(&s->keys_dirty);
	session_proxy_clear(s);
	session_volumes_clear(s);
	session_nets_clear(s);
	session_seen_drop(s);
	session_confirm_clear(s);
	session_cert_clear(s);
	manager_cancel(TAKE_PTR(s->registrations.call));
	manager_cancel(TAKE_PTR(s->leave_call));
	session_state_set(s, SESSION_STATE_DETACHED);
	s->dispatcher = NULL;
}

/* Messages from agents */

static void session_touch(struct session *s)
{
	s->last_beat_ms = dispatcher_now_ms(s->dispatcher);
	liveness_beat(s->dispatcher->liveness, s->node);
}

/*
 * Tells a node from another generation about ours, and closes its session. It may then follow us.
 */
static bool generation_refuse(struct session *s, const struct generation *theirs)
{
	const struct cluster *c = store_cluster(manager_store(s->dispatcher->manager));

	if (!c || !theirs || generation_compare(&c->generation, theirs) == GENERATION_SAME)
		return false;
	session_welcome(s, SESSION_WELCOME);
	stream_close(s->stream, -ESTALE,
		     "this manager belongs to a different generation of the swarm");
	return true;
}

void session_lag_close(struct session *s)
{
	stream_close(s->stream, -EAGAIN, "this manager has not caught up with the leader yet");
}

/*
 * A lagging follower would make the agent stop tasks that the follower has not seen yet. The
 * leader's state is authoritative even if it is older, as it is after a restore.
 */
static bool lag_refuse(struct session *s, uint64_t assigned_version)
{
	struct manager *m = s->dispatcher->manager;

	if (manager_is_leading(m) || store_version(manager_store(m)) >= assigned_version)
		return false;
	session_lag_close(s);
	return true;
}

/* The address is repeated in other nodes' tables, and the platform in services' templates. */
static bool size_refuse(struct session *s, const struct session_open *open)
{
	const struct platform *platform = &open->description.platform;
	auto_buf bytes = BUF_INIT(LIMIT_NODE_DESCRIPTION);

	if (strlen(str_or_empty(open->data_addr)) >= STREAM_ADDRESS_MAX ||
	    strlen(str_or_empty(platform->os)) > LIMIT_PLATFORM_NAME ||
	    strlen(str_or_empty(platform->architecture)) > LIMIT_PLATFORM_NAME)
		stream_close(s->stream, -EPROTO,
			     "the node's data path address or platform is too long");
	else if (tlv_write(&node_description_table, &open->description, &bytes) < 0)
		stream_close(s->stream, -EMSGSIZE,
			     "the node's description is too large: give its daemon fewer labels");
	else
		return false;
	return true;
}

void session_described(struct session *s, const struct session_open *open)
{
	s->feature_level = open->description.feature_level;
	if (session_policy_refuse(s, s->feature_level))
		return;
	session_keys_described(s, open->description.tunnel);
	session_trust_described(s, &open->description.trust);
	session_seen(s, open);
	s->seeks = open->seeks;
	s->reports.patient = open->patient;
	s->balances = open->description.feature_level >= FEATURE_NETWORKING;
	if (!session_is_open(s)) {
		session_state_set(s, SESSION_STATE_OPEN);
		s->knows_proxy = open->description.feature_level >= FEATURE_PROXY;
		s->volumes.has_orders = open->has_volume_orders;
		s->due |= DUE_COMPLETE | DUE_PROXY | DUE_VOLUMES;
		/*
		 * Verify the agent's tables: a manager of another version may have derived them
		 * differently.
		 */
		if (open->known.n > 0)
			s->due |= DUE_DIGESTS;
		draining_session_open(s->dispatcher->draining);
		log_debug("node %s opened a session from %s", s->node,
			  stream_peer(s->stream)->address);
		session_welcome(s, SESSION_WELCOME);
		data_session_open(manager_services(s->dispatcher->manager)->data, s->node);
	}
	if (open->description.withdrawn) /* it may have withdrawn through another manager */
		draining_withdraw(s->dispatcher->draining,
				  store_node(manager_store(s->dispatcher->manager), s->node));
	session_nets_set(s, open);
	session_schedule(s, DUE_COMPLETE);
}

static void dispatcher_open_read(struct session *s, const struct frame_view *f)
{
	struct session_open open = {0};

	if (!session_decode(s, f, &session_open_table, &open))
		return;
	if (!size_refuse(s, &open) && !generation_refuse(s, open.generation) &&
	    !lag_refuse(s, open.assigned_version) &&
	    !session_policy_refuse(s, open.description.feature_level)) {
		session_touch(s);
		if (!session_confirm_defers(s, &open, dispatcher_now_ms(s->dispatcher)))
			session_described(s, &open);
	}
	table_done(&session_open_table, &open);
}

static void cert_read_request(struct session *s, const struct frame_view *f)
{
	struct session_cert_request r = {0};

	if (session_decode(s, f, &session_cert_request_table, &r))
		session_cert_requested(s, &r);
	table_done(&session_cert_request_table, &r);
}

static void measured_read(struct session *s, const struct frame_view *f)
{
	struct session_measured m = {0};

	if (session_decode(s, f, &session_measured_table, &m))
		session_measured(s, &m);
	table_done(&session_measured_table, &m);
}

static void share_read(struct session *s, const struct frame_view *f)
{
	struct sharing *h = manager_services(s->dispatcher->manager)->sharing;

	if (sharing_reported(h, stream_peer(s->stream), f) < 0)
		stream_close(s->stream, -EPROTO, "malformed message");
}

static void dispatcher_session_recv(struct stream *stream, const struct frame_view *f, void *data)
{
	struct session *s = data;

	if (s->state == SESSION_STATE_LEAVING || s->state == SESSION_STATE_ABANDONED ||
	    s->state == SESSION_STATE_DETACHED)
		return;
	if (f->type != SESSION_OPEN)
		session_touch(s);
	switch (f->type) {
	case SESSION_OPEN:
	case SESSION_DESCRIBE:
		dispatcher_open_read(s, f);
		break;
	case SESSION_BEAT:
		session_acks_send(s);
		(void)stream_send_copy(stream, SESSION_BEAT, NULL, 0);
		break;
	case SESSION_STATUS:
		session_status_read(s, f);
		break;
	case SESSION_APPLIED:
		session_applied(s, f);
		break;
	case SESSION_MEASURED:
		measured_read(s, f);
		break;
	case SESSION_USAGE:
		session_usage_read(s, f);
		break;
	case SESSION_CERT_REQUEST:
		cert_read_request(s, f);
		break;
	case SESSION_REGISTRATIONS:
		session_registrations_read(s, f);
		break;
	case SESSION_VOLUMES:
		session_volumes_read(s, f);
		break;
	case SESSION_TRACE:
		session_trace_read(s, f);
		break;
	case SESSION_SHARE:
		share_read(s, f);
		break;
	case SESSION_LEAVE:
		session_reports_send(s); /* the leader orphans the tasks that have not ended */
		session_leaves(s);
		break;
	default: /* from a later version */
		break;
	}
}

static void session_drain(struct stream *stream, void *data)
{
	struct session *s = data;

	(void)stream;
	if (s->state != SESSION_STATE_DETACHED)
		session_queue(s);
}

static void session_closed(struct stream *stream, const struct err *why, void *data)
{
	struct session *s = data;

	(void)stream;
	if (s->state != SESSION_STATE_DETACHED) {
		log_debug("the session of node %s ended: %s", s->node, err_text(why));
		session_host_watch(s);
		session_detach(s);
	}
	free(s);
}

static const struct stream_ops session_ops = {
	.recv = dispatcher_session_recv,
	.drain = session_drain,
	.closed = session_closed,
};

static void session_replace(struct session *s, int code, const char *reason)
{
	log_debug("closing the session of node %s: %s", s->node, reason);
	session_detach(s);
	stream_close(s->stream, code, reason);
}

void dispatcher_accept(struct dispatcher *d, struct stream *stream, const struct stream_peer *peer)
{
	struct session *s = dispatcher_session_of(d, peer->node_id);

	if (s)
		session_replace(s, -EALREADY, "the node has opened a newer session");
	s = xcalloc(1, sizeof *s);
	s->dispatcher = d;
	s->stream = stream;
	s->serial = ++d->last_serial;
	s->last_beat_ms = dispatcher_now_ms(d);
	(void)snprintf(s->node, sizeof s->node, "%s", peer->node_id);
	HASH_ADD_STR(d->sessions, node, s);
	hosts_forget(d->hosts, s->node);
	stream_start(stream, &session_ops, s);
}

/* Store events */

static bool managers_changed(const struct node *old, const struct node *cur)
{
	const char *was = old && old->manager ? old->manager->addr : NULL;
	const char *is = cur && cur->manager ? cur->manager->addr : NULL;

	return !was != !is || (was && strcmp(was, is) != 0);
}

static uint64_t dispatcher_member_of(const struct node *n)
{
	return n->manager ? n->manager->raft_id : 0;
}

/* If two machines opened sessions as the same node at once, the one stored last wins. */
static void session_host_check(struct dispatcher *d, const struct node *old, const struct node *cur)
{
	struct session *s =
		old && cur && old->host != cur->host ? dispatcher_session_of(d, cur->o.id) : NULL;
	uint64_t host = s ? stream_peer(s->stream)->machine.host : 0;

	if (host && cur->host && host != cur->host)
		stream_close(s->stream, -EALREADY,
			     "another machine has opened a session as this node");
}

static void dispatcher_node_event(struct dispatcher *d, const struct node *old,
				  const struct node *cur)
{
	struct session *own = cur ? dispatcher_session_of(d, cur->o.id) : NULL;

	session_host_check(d, old, cur);
	if (own)
		draining_withdraw(d->draining, cur);
	if (managers_changed(old, cur)) {
		for (struct session *s = d->sessions; s; s = s->hh.next)
			session_schedule(s, DUE_WELCOME);
	} else if (own && old &&
		   (dispatcher_member_of(old) != dispatcher_member_of(cur) ||
		    !table_equal(&node_spec_table, &old->spec, &cur->spec))) {
		session_schedule(own, DUE_WELCOME);
	}
}

void dispatcher_members(struct dispatcher *d)
{
	struct session *s, *next;

	dispatcher_origin_update(d);
	HASH_ITER (hh, d->sessions, s, next) {
		const struct node *n = store_node(manager_store(d->manager), s->node);

		if (n && n->spec.role == ROLE_MANAGER)
			session_schedule(s, DUE_WELCOME);
	}
}

/* Restarts all timeouts when the heartbeat period changes, since agents must first learn of it. */
static void dispatcher_cluster_event(struct dispatcher *d, const struct cluster *old,
				     const struct cluster *cur)
{
	struct session *s, *next;

	if (!old || !cur)
		return;
	dispatcher_trust_event(d, old, cur);
	if (cluster_heartbeat_ns(old) == cluster_heartbeat_ns(cur))
		return;
	HASH_ITER (hh, d->sessions, s, next) {
		s->last_beat_ms = dispatcher_now_ms(d);
		session_schedule(s, DUE_WELCOME);
	}
	liveness_period_changed(d->liveness);
}

static void dispatcher_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	enum object_kind kind = (old ? old : cur)->kind;
	struct dispatcher *d = arg;

	netmap_event(d->netmap, old, cur);
	keys_object_changed(d, old, cur);
	proxy_object_changed(d, old, cur);
	volumes_object_changed(d, old, cur);
	if (kind == KIND_SERVICE)
		sessions_policy_changed(d, (const struct service *)old,
					(const struct service *)cur);
	if (kind == KIND_TASK)
		session_task_changed(d, (const struct task *)old, (const struct task *)cur);
	else if (kind == KIND_REGISTRATION)
		session_registration_changed(d, (const struct registration *)(old ? old : cur));
	else if (kind == KIND_NODE)
		dispatcher_node_event(d, (const struct node *)old, (const struct node *)cur);
	else if (kind == KIND_SERVICE)
		measure_service_changed(d, (const struct service *)old,
					(const struct service *)cur);
	else if (kind == KIND_TEMPLATE)
		sessions_template_changed(d, (const struct template *)old,
					  (const struct template *)cur);
	else if (kind == KIND_CLUSTER)
		dispatcher_cluster_event(d, (const struct cluster *)old,
					 (const struct cluster *)cur);
}

static bool tables_behind(const struct session *s)
{
	const struct session_net *n;

	for (n = s->nets; n; n = n->hh.next)
		if (n->version != netmap_version(s->dispatcher->netmap, n->id))
			return true;
	return false;
}

/* A batch can change network tables even for agents whose tasks are unchanged. */
static void dispatcher_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct dispatcher *d = arg;
	struct session *s, *next;

	(void)version;
	draining_progress(d->draining);
	if (swapped)
		netmap_reset(d->netmap);
	if (!swapped && d->netmap_seen == netmap_changes(d->netmap))
		return;
	d->netmap_seen = netmap_changes(d->netmap);
	HASH_ITER (hh, d->sessions, s, next) {
		if (swapped) /* A snapshot may change anything, even a node's role. */
			session_schedule(s, DUE_COMPLETE | DUE_KEYS | DUE_WELCOME | DUE_PROXY |
						    DUE_VOLUMES);
		else if (tables_behind(s))
			session_queue(s);
	}
}

/* Called when a table or digest that sessions are waiting for is ready. */
static void on_tables_ready(void *arg)
{
	struct dispatcher *d = arg;
	struct session *s, *next;

	HASH_ITER (hh, d->sessions, s, next)
		if (session_is_open(s) && ((s->due & DUE_DIGESTS) || tables_behind(s)))
			session_queue(s);
}

/* The periodic check. Closes silent sessions, and all sessions if we have lost the leader. */
static void dispatcher_check_fire(struct world_timer *t)
{
	struct dispatcher *d = container_of(t, struct dispatcher, check);
	uint64_t now = dispatcher_now_ms(d), silence = BEATS_LOST * liveness_beat_ms(d->liveness);
	uint64_t usage_ms = usage_period_ms(manager_store(d->manager));
	bool digest = now - d->last_digest_ms > DIGEST_MS;
	bool stalled = stall_measure(&d->stall, now) > 0, alert = d->alert;
	struct session *s, *next;
	struct err e = ERR_INIT;
	int rc = manager_readable(d->manager, &e);

	stall_expect(&d->stall, now, CHECK_MS);
	if (rc == 0)
		d->leaderless_from_ms = 0;
	else if (!d->leaderless_from_ms)
		d->leaderless_from_ms = now;
	d->alert = false;
	d->host_polls++;
	HASH_ITER (hh, d->sessions, s, next) {
		session_confirm_check(s, now);
		session_seen_send(s);
		session_volumes_forward(s);
		if (stalled) /* The agent's heartbeats may be waiting in the socket. */
			s->last_beat_ms = now;
		if (d->leaderless_from_ms && now - d->leaderless_from_ms >= LEADERLESS_MS)
			stream_close(s->stream, rc, e.msg);
		else if (now - s->last_beat_ms > silence)
			stream_close(s->stream, -ETIMEDOUT, "no heartbeat");
		else if (digest && s->nets)
			session_schedule(s, DUE_DIGESTS);
		session_host_poll(s, now, alert);
		session_usage_check(s, now, usage_ms);
	}
	if (digest) {
		d->last_digest_ms = now;
		netmap_tidy(d->netmap);
	}
	if (rc == 0)
		dispatcher_trust_check(d, now);
	dispatcher_hosts_poll(d);
	usage_expire(manager_services(d->manager)->usage, world_wall_ns(manager_world(d->manager)));
	world_timer_start(manager_world(d->manager), t, CHECK_MS);
}

void dispatcher_leading(struct dispatcher *d, bool leading)
{
	dispatcher_origin_update(d);
	liveness_leading(d->liveness, leading);
	draining_leader_changed(d->draining);
	sessions_number(d);
}

void dispatcher_leader(struct dispatcher *d, const char *other)
{
	dispatcher_origin_update(d);
	liveness_leader(d->liveness, other);
	draining_leader_changed(d->draining);
	sessions_number(d);
}

void dispatcher_leader_reached(struct dispatcher *d)
{
	struct session *s, *next;

	HASH_ITER (hh, d->sessions, s, next)
		if (session_is_open(s))
			liveness_report_again(d->liveness, s->node);
}

bool dispatcher_node_is_absent(struct dispatcher *d, const char *node)
{
	return liveness_is_absent(d->liveness, node);
}

void dispatcher_alive(struct dispatcher *d, const struct control_request *r)
{
	liveness_report(d->liveness, r);
}

struct dispatcher *dispatcher_new(struct manager *m)
{
	struct dispatcher *d = xcalloc(1, sizeof *d);

	d->manager = m;
	d->origin.id = random_u64() | 1;
	d->netmap = netmap_new(manager_store(m), manager_world(m), on_tables_ready, d);
	d->liveness = liveness_new(m);
	dispatcher_hosts_init(d);
	dispatcher_draining_init(d);
	d->flush.fire = dispatcher_flush_fire;
	d->check.fire = dispatcher_check_fire;
	d->last_digest_ms = dispatcher_now_ms(d);
	d->watch = (struct store_watch){
		.changed = dispatcher_on_changed, .applied = dispatcher_on_applied, .arg = d};
	store_watch_add(manager_store(m), &d->watch);
	stall_expect(&d->stall, dispatcher_now_ms(d), CHECK_MS);
	world_timer_start(manager_world(m), &d->check, CHECK_MS);
	return d;
}

void dispatcher_free(struct dispatcher *d)
{
	struct session *s, *next;

	store_watch_remove(manager_store(d->manager), &d->watch);
	world_timer_stop(manager_world(d->manager), &d->flush);
	world_timer_stop(manager_world(d->manager), &d->check);
	world_timer_stop(manager_world(d->manager), &d->pace.timer);
	HASH_ITER (hh, d->sessions, s, next)
		session_replace(s, -ESHUTDOWN, "this manager is shutting down");
	reports_clear(d);
	loads_clear(d);
	names_clear(&d->granted);
	hosts_free(d->hosts);
	draining_free(d->draining);
	liveness_free(d->liveness);
	netmap_free(d->netmap);
	free(d);
}
