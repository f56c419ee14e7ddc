/*
 * Lifecycle, proposals and events of the Raft node; see raft_node.h.
 *
 * libraft's callbacks for apply, barrier, change and transfer are left NULL, because only raft_uv
 * fires them and they would never run in the simulator. Instead, node_enter() and node_leave()
 * bracket every call into libraft, and the outermost node_leave() polls for changes.
 */
#include "manager/raft/raft_node.h"

#include <inttypes.h>
#include <limits.h>
#include <raft.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "base/clock.h"
#include "base/frame.h"
#include "base/limits/daemon.h"
#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"
#include "manager/store/changes.h"

/* Free log space that a quorum must have to accept a batch or a barrier. */
#define CAPACITY_BATCH_KIB 4096u
#define CAPACITY_BARRIER_KIB 1024u
#define SILENT_ELECTIONS 3 /* election timeouts after which a member is unresponsive */

void node_fatal(const struct raft_node *n, const char *what, const char *why)
{
	if (!why)
		why = n->disk->errmsg[0] ? n->disk->errmsg : "input/output error";
	log_error("raft: %s failed: %s; the log can no longer be trusted, so shoald is exiting "
		  "(containers keep running)",
		  what, why);
	_exit(EX_IOERR);
}

/* Events */

static void proposal_finish(struct raft_node *n, int status, const struct err *e)
{
	struct node_proposal *p = &n->proposal;
	raft_propose_cb cb = p->cb;

	p->busy = false;
	if (p->applied)
		histogram_add(&n->counters.proposals,
			      (int64_t)(world_mono_ms(n->world) - p->begin_ms) * NS_PER_MS);
	cb(p->arg, status, p->version, e);
}

static void proposal_lost(struct raft_node *n)
{
	struct err e = ERR_INIT;

	n->proposal.version = 0;
	(void)err_set(&e, -EINPROGRESS,
		      "leadership was lost before the write was confirmed: its outcome is unknown; "
		      "check whether it took effect before trying again");
	proposal_finish(n, -EINPROGRESS, &e);
}

static void poll_proposal(struct raft_node *n)
{
	struct node_proposal *p = &n->proposal;

	if (p->busy && p->applied)
		proposal_finish(n, p->status, NULL);
	else if (p->busy && (!raft_node_is_leader(n) || raft_node_term(n) != p->term))
		proposal_lost(n);
}

static bool poll_leadership(struct raft_node *n)
{
	bool leader = raft_node_is_leader(n);
	uint64_t term = raft_node_term(n);

	if (leader == n->leader && (!leader || term == n->term)) {
		n->term = term;
		return false;
	}
	n->term = term;
	/* If re-elected in a new term, report the loss now and the gain in the next round. */
	n->leader = leader && !n->leader;
	if (!n->leader && n->change.kind != CHANGE_TRANSFER)
		node_change_fail(n, -EINPROGRESS);
	if (n->events.leadership)
		n->events.leadership(n->events.arg, n->leader, term);
	return true;
}

static bool poll_leader(struct raft_node *n)
{
	const char *leader = raft_node_leader(n);

	if (strcmp(str_or_empty(leader), n->leader_node) == 0)
		return false;
	(void)snprintf(n->leader_node, sizeof(n->leader_node), "%s", str_or_empty(leader));
	if (leader)
		(void)snprintf(n->last_leader, sizeof(n->last_leader), "%s", leader);
	n->counters.leader_changes += leader != NULL;
	/*
	 * Drop a partial snapshot only for a different leader; a briefly silent one may finish it.
	 */
	if (n->install.stage == INSTALL_RECEIVING && leader && strcmp(leader, n->install.peer) != 0)
		node_install_drop(n);
	log_debug("raft: in term %" PRIu64 " the leader is %s", raft_node_term(n),
		  leader ? leader : "unknown");
	if (n->events.leader)
		n->events.leader(n->events.arg, leader);
	return true;
}

static void members_log(const struct raft_node *n)
{
	auto_buf line = BUF_INIT(LIMIT_LOG_LINE);

	if (log_get_level() > LOG_LEVEL_DEBUG)
		return;
	for (size_t i = 0; i < n->member_count; i++)
		(void)buf_addf(&line, "%s%s%s", i ? ", " : "", n->members[i].node,
			       n->members[i].role == RAFT_NODE_VOTER ? "" : " (non-voter)");
	log_debug("raft: the members are %s", buf_text(&line));
}

static bool poll_members(struct raft_node *n)
{
	const struct raft_configuration *c = libraft_committed_configuration(&n->raft);

	if (libraft_committed_configuration_index(&n->raft) == n->members_index)
		return false;
	n->members_index = libraft_committed_configuration_index(&n->raft);
	n->member_count = 0;
	for (unsigned i = 0; i < c->n && i < LIMIT_MANAGERS; i++) {
		struct raft_member *m = &n->members[n->member_count++];

		m->id = c->servers[i].id;
		m->role = c->servers[i].role == RAFT_VOTER ? RAFT_NODE_VOTER : RAFT_NODE_SPARE;
		(void)snprintf(m->node, sizeof(m->node), "%s", c->servers[i].address);
	}
	members_log(n);
	if (n->events.members)
		n->events.members(n->events.arg, n->members, n->member_count);
	return true;
}

static void poll_fresh(struct raft_node *n, uint64_t applied)
{
	uint64_t term = raft_node_term(n);

	/* A member that has just joined has applied nothing, and both terms are 0. */
	if (n->fresh || n->applied_term == 0 || n->applied_term != term)
		return;
	n->fresh = raft_node_is_leader(n) || (n->fresh_term == term && applied >= n->fresh_index);
}

static bool poll_applied(struct raft_node *n)
{
	uint64_t applied = raft_last_applied(&n->raft);

	poll_fresh(n, applied);
	if (applied == n->applied)
		return false;
	n->applied = applied;
	node_timer_wake(n);
	if (n->events.applied)
		n->events.applied(n->events.arg, applied);
	return true;
}

/* Delivers events. If a handler calls the node again, the loop picks that up without recursing. */
static void node_poll(struct raft_node *n)
{
	bool more = true;

	if (n->polling || !n->started)
		return;
	n->polling = true;
	while (more && !n->closing) {
		poll_proposal(n);
		more = !n->closing && poll_leadership(n);
		more = !n->closing && (poll_leader(n) || more);
		more = !n->closing && (poll_members(n) || more);
		if (!n->closing)
			node_change_poll(n);
		more = !n->closing && (poll_applied(n) || more);
		more = more || (n->proposal.busy && n->proposal.applied);
	}
	n->polling = false;
	if (n->closing)
		return;
	if (raft_node_is_leader(n))
		n->led_ms = world_mono_ms(n->world);
	node_notify_commit(n);
	node_snapshot_maybe_take(n);
	node_timer_schedule(n);
}

void node_enter(struct raft_node *n)
{
	n->inside++;
	n->io.capacity = n->disk->capacity;
}

void node_leave(struct raft_node *n)
{
	if (--n->inside == 0 && !n->closing)
		node_poll(n);
}

/* Lifecycle */

/* Returns the heartbeat interval of an idle leader. An explicit interval always applies. */
static unsigned idle_heartbeat_ms(const struct raft_node_options *o, bool is_explicit)
{
	unsigned ms = MIN_OF(2 * o->heartbeat_ms, o->election_ms / 3);

	return is_explicit ? o->heartbeat_ms : MAX_OF(ms, o->heartbeat_ms);
}

static void defaults(struct raft_node_options *o)
{
	o->election_ms = o->election_ms ? o->election_ms : 300;
	o->heartbeat_ms = o->heartbeat_ms ? o->heartbeat_ms : 50;
	o->install_ms = o->install_ms ? o->install_ms : 10000;
	o->snapshot_bytes = o->snapshot_bytes ? o->snapshot_bytes : 64u << 20;
	o->trailing_bytes = o->trailing_bytes ? o->trailing_bytes : 32u << 20;
}

static void trace_log(struct raft_tracer *t, int type, const void *info)
{
	/* Filter out what libraft traces on every tick and heartbeat. */
	static const char *const routine[] = {"> timeout as", "> recv append entries",
					      "no new entries", "send success result",
					      "heartbeat (no entries)"};
	const struct raft_tracer_info *i = info;

	(void)t;
	if (type != RAFT_TRACER_DIAGNOSTIC)
		return;
	for (size_t k = 0; k < ARRAY_LEN(routine); k++)
		if (strstr(i->diagnostic.message, routine[k]))
			return;
	log_debug("libraft: %s", i->diagnostic.message);
}

static void node_set_options(struct raft_node *n)
{
	n->tracer = (struct raft_tracer){.impl = n, .version = 2, .emit = trace_log};
	/* libraft formats every trace message if a tracer is set, even if it is then discarded. */
	libraft_set_tracer(&n->raft, log_get_level() <= LOG_LEVEL_DEBUG ? &n->tracer : NULL);
	node_timer_init(n);
	raft_set_heartbeat_timeout(&n->raft, n->options.heartbeat_ms);
	/*
	 * This only sets how often libraft reports that a member needs a snapshot; see raft_send.c.
	 */
	raft_set_install_snapshot_timeout(&n->raft, 2 * n->options.heartbeat_ms);
	raft_set_pre_vote(&n->raft, true);
	node_snapshot_set_interval(n);
	/*
	 * may_propose() checks space instead: libraft asserts if a new leader's barrier finds none.
	 */
	raft_set_capacity_threshold(&n->raft, 0);
}

int raft_node_new(struct raft_node **ret, const struct raft_node_config *config, struct err *e)
{
	struct raft_node *n;

	if (config->id == 0 || strlen(config->node) > ID_CLUSTER_LEN || !config->node[0])
		return err_set(e, -EINVAL, "invalid manager ID \"%s\"", config->node);
	if (config->options.heartbeat_ms && config->options.election_ms &&
	    config->options.heartbeat_ms * 2 > config->options.election_ms)
		return err_set(e, -EINVAL,
			       "the raft heartbeat interval (%u ms) must be at most half of the "
			       "election timeout (%u ms)",
			       config->options.heartbeat_ms, config->options.election_ms);
	raft_heap_use();
	n = xcalloc(1, sizeof(*n));
	n->id = config->id;
	n->disk = config->io;
	n->world = config->world;
	n->state = config->state;
	n->events = config->events;
	n->transport = config->transport;
	n->options = config->options;
	defaults(&n->options);
	n->timer.idle_heartbeat_ms =
		idle_heartbeat_ms(&n->options, config->options.heartbeat_ms != 0);
	n->size.step = MIN_OF((size_t)RAFT_SIZE_STEP, n->options.trailing_bytes / 16);
	(void)snprintf(n->node, sizeof(n->node), "%s", config->node);
	node_io_init(n);
	node_fsm_init(n);
	if (raft_init(&n->raft, &n->io, &n->fsm, config->id, n->node) != 0) {
		(void)err_set(e, -EIO, "cannot open the raft log: %s", raft_errmsg(&n->raft));
		free(n);
		return -EIO;
	}
	node_set_options(n);
	*ret = n;
	return 0;
}

int raft_node_bootstrap(struct raft_node *n, struct err *e)
{
	struct raft_configuration c;
	int rv;

	raft_configuration_init(&c);
	rv = raft_configuration_add(&c, n->id, n->node, RAFT_VOTER);
	if (rv == 0)
		rv = raft_bootstrap(&n->raft, &c);
	raft_configuration_close(&c);
	if (rv == RAFT_CANTBOOTSTRAP)
		return err_set(e, -EEXIST, "a raft log already exists: %s", n->disk->errmsg);
	if (rv != 0)
		return err_set(e, rv == RAFT_NOSPACE ? -ENOSPC : -EIO,
			       "cannot create the raft log: %s", n->disk->errmsg);
	return 0;
}

int raft_node_start(struct raft_node *n, struct err *e)
{
	int rv;

	n->inside++;
	rv = raft_start(&n->raft);
	n->inside--;
	if (rv != 0) {
		if (n->load_err.code || rv == RAFT_CORRUPT)
			return err_set(
				e, -EBADMSG,
				"cannot load the raft log: %s; if there are other managers, force "
				"this node to leave the swarm and join it again; otherwise recover "
				"the readable part with `swarm init --force-new-cluster`",
				n->load_err.code ? err_text(&n->load_err) : n->disk->errmsg);
		return err_set(e, -EIO, "cannot load the raft log: %s", n->disk->errmsg);
	}
	n->started = true;
	node_poll(n);
	return 0;
}

static void node_on_closed(struct raft *raft)
{
	struct raft_node *n = container_of(raft, struct raft_node, raft);
	void (*done)(void *arg) = n->closed;
	void *arg = n->closed_arg;

	if (n->take.pin)
		n->state.snapshot_unpin(n->state.arg, n->take.pin);
	node_install_drop(n);
	raft_size_done(&n->size);
	free(n);
	if (done)
		done(arg);
}

void raft_node_close(struct raft_node *n, void (*done)(void *arg), void *arg)
{
	n->closing = true;
	n->closed = done;
	n->closed_arg = arg;
	if (n->proposal.busy && n->proposal.applied)
		proposal_finish(n, n->proposal.status, NULL);
	else if (n->proposal.busy)
		proposal_lost(n);
	node_change_fail(n, -EINPROGRESS);
	node_send_stop(n);
	node_backlog_stop(n);
	world_timer_stop(n->world, &n->timer.tick);
	raft_close(&n->raft, node_on_closed);
}

/* Status */

bool raft_node_is_leader(const struct raft_node *n)
{
	return n->started && !n->closing && node_state(n) == RAFT_LEADER;
}

uint64_t raft_node_term(const struct raft_node *n)
{
	return raft_current_term(&n->raft);
}

const char *raft_node_leader(const struct raft_node *n)
{
	const char *address = NULL;
	raft_id id = 0;

	if (!n->started || n->closing)
		return NULL;
	raft_leader((struct raft *)&n->raft, &id, &address);
	return id != 0 ? address : NULL;
}

bool raft_node_followed_last(const struct raft_node *n, const char *node)
{
	return strcmp(n->last_leader, node) == 0;
}

/* Programs match this sentence of Docker's, including its full stop. */
#define QUORUM_ADVICE "Make sure more than half of the managers are online."

int raft_node_available(const struct raft_node *n, struct err *e)
{
	uint64_t now = world_mono_ms(n->world), heard = MAX_OF(n->contact_ms, n->led_ms);

	if (!n->fresh && (raft_node_is_leader(n) || raft_node_leader(n)))
		return err_set(e, -EHOSTUNREACH,
			       "this manager has just started and has not caught up yet");
	if (raft_node_is_leader(n))
		return 0;
	if (raft_node_leader(n) && now - n->contact_ms < n->election_ms)
		return 0;
	if (heard == 0)
		return err_set(e, -EHOSTUNREACH, "this manager knows of no leader. " QUORUM_ADVICE);
	return err_set(e, -EHOSTUNREACH,
		       "this manager has not heard from a leader for %llu ms. " QUORUM_ADVICE,
		       (unsigned long long)(now - heard));
}

uint64_t raft_node_silence_ms(const struct raft_node *n)
{
	uint64_t heard = MAX_OF(n->contact_ms, n->led_ms);

	return raft_node_is_leader(n) ? 0 : world_mono_ms(n->world) - MAX_OF(heard, n->begun_ms);
}

unsigned raft_node_election_ms(const struct raft_node *n)
{
	return n->election_ms;
}

bool raft_node_is_current(const struct raft_node *n)
{
	if (raft_node_is_leader(n))
		return n->applied_term == raft_node_term(n);
	return raft_node_available(n, NULL) == 0 && n->applied >= n->leader_commit;
}

uint64_t node_response_ms(const struct raft_node *n, uint64_t id)
{
	for (size_t i = 0; i < LIMIT_MANAGERS; i++)
		if (n->capacity[i].id == id)
			return MAX_OF(n->led_since_ms, n->capacity[i].response_ms);
	return n->led_since_ms;
}

bool raft_node_is_responsive(const struct raft_node *n, uint64_t id)
{
	if (n->led_term != raft_node_term(n))
		return true; /* became leader after the last tick */
	return world_mono_ms(n->world) <
	       node_response_ms(n, id) + SILENT_ELECTIONS * (uint64_t)n->election_ms;
}

uint64_t raft_node_acknowledged(const struct raft_node *n, uint64_t id)
{
	raft_index match = 0;

	if (!raft_node_is_leader(n) || id == n->id || raft_match_index(&n->raft, id, &match) != 0)
		return 0;
	return match;
}

size_t raft_node_members(const struct raft_node *n, const struct raft_member **ret)
{
	*ret = n->members;
	return n->member_count;
}

const struct raft_node_counters *raft_node_counters(const struct raft_node *n)
{
	return &n->counters;
}

void raft_node_stats(const struct raft_node *n, struct raft_node_stats *ret)
{
	struct raft *raft = (struct raft *)&n->raft;

	memset(ret, 0, sizeof(*ret));
	ret->term = raft_node_term(n);
	ret->voted_for = raft_voted_for(&n->raft);
	ret->last_index = n->closing ? 0 : raft_last_index(raft);
	ret->commit_index = raft_commit_index(&n->raft);
	ret->applied_index = raft_last_applied(raft);
	ret->snapshot_index = n->last_snapshot.index;
	ret->log_entries = n->size.last + 1 - n->size.start;
	ret->log_bytes = n->size.bytes - n->size.start_bytes;
	ret->snapshot_bytes = n->size.snapshot_bytes;
	ret->led = raft_node_is_leader(n) || (n->led_term != 0 && n->led_term == raft_node_term(n));
	ret->heard = ret->led || n->contact_ms != 0;
	if (!raft_node_is_leader(n) && n->contact_ms != 0)
		ret->last_contact_ms = world_mono_ms(n->world) - n->contact_ms;
}

/* Proposals */

static unsigned capacity_of(const struct raft_node *n, uint64_t id)
{
	if (id == n->id)
		return n->disk->capacity;
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->capacity[i].id == id)
			return n->capacity[i].kib;
	}
	return UINT_MAX;
}

bool raft_node_can_store(const struct raft_node *n, uint64_t id)
{
	return capacity_of(n, id) >= CAPACITY_BATCH_KIB;
}

static bool quorum_has_space(const struct raft_node *n, unsigned kib)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	unsigned voters = 0, healthy = 0;

	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].role != RAFT_VOTER)
			continue;
		voters++;
		healthy += capacity_of(n, c->servers[i].id) >= kib;
	}
	return healthy > voters / 2;
}

static int may_propose(const struct raft_node *n, size_t len, struct err *e)
{
	const char *leader;

	if (!raft_node_is_leader(n) || raft_transferee(&n->raft) != 0) {
		leader = raft_node_leader(n);
		return err_set(e, -EHOSTUNREACH, "this manager is not the leader%s%s",
			       leader ? "; the leader is " : "; no leader is known",
			       str_or_empty(leader));
	}
	if (n->proposal.busy)
		return err_set(e, -EBUSY, "another raft entry is in flight");
	if (len > LIMIT_ENTRY)
		return err_set(e, -EMSGSIZE,
			       "a raft entry of %zu bytes is larger than the limit of %u bytes",
			       len, LIMIT_ENTRY);
	if (!quorum_has_space(n, len > 0 ? CAPACITY_BATCH_KIB : CAPACITY_BARRIER_KIB))
		return err_set(e, -ENOSPC,
			       "the disks of too many managers are full: free up space in their "
			       "data directories");
	return 0;
}

/* Wraps a batch in an envelope, padded to a multiple of 8 bytes as libraft requires. */
static struct raft_buffer envelope(const void *p, size_t len, bool secret,
				   const struct node_proposal *own)
{
	size_t size = (ENVELOPE_LEN + len + 7) / 8 * 8;
	uint8_t *bytes = raft_heap_new(size, secret);

	bytes[0] = ENVELOPE_VERSION;
	bytes[1] = len > 0 ? ENVELOPE_BATCH : ENVELOPE_BARRIER;
	le32_put(bytes + 4, (uint32_t)len);
	le64_put(bytes + 8, own->nonce);
	le64_put(bytes + 16, own->term);
	if (len > 0)
		memcpy(bytes + ENVELOPE_LEN, p, len);
	return (struct raft_buffer){.base = bytes, .len = size};
}

int raft_node_propose(struct raft_node *n, const void *p, size_t len, raft_propose_cb cb, void *arg,
		      struct err *e)
{
	struct node_proposal *own = &n->proposal;
	bool secret = len > 0 && changes_hold_secrets(p, len);
	struct raft_buffer buf;
	int rc = may_propose(n, len, e);

	if (rc < 0)
		return rc;
	memset(own, 0, sizeof(*own));
	own->busy = true;
	own->begin_ms = world_mono_ms(n->world);
	own->nonce = world_random_u64(n->world);
	own->term = raft_node_term(n);
	own->cb = cb;
	own->arg = arg;
	buf = envelope(p, len, secret, own);
	node_enter(n);
	raft_heap_secret(secret);
	rc = raft_apply(&n->raft, &own->req, &buf, 1, NULL);
	raft_heap_secret(false);
	if (rc != 0) {
		raft_free(buf.base);
		own->busy = false;
		rc = err_set(e, -EHOSTUNREACH, "raft rejected the entry: %s", raft_strerror(rc));
	}
	node_leave(n);
	return rc;
}
