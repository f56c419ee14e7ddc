/*
 * Filters incoming Raft messages before libraft sees them.
 *
 * libraft 0.22.1 mishandles some valid messages. The functions here answer, correct or drop those.
 * README.md lists all the workarounds.
 */
#include <raft.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"

/* The values that libraft puts in its own AppendEntries responses. */
#define RESULT_VERSION 2
#define RESULT_FEATURE_CAPACITY 1

static int check_sender(const struct raft_node *n, const char *peer, uint64_t from, struct err *e)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);

	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].id == from && strcmp(c->servers[i].address, peer) != 0)
			return err_set(e, -EBADMSG,
				       "node %s sent a message with the Raft ID of manager %s",
				       peer, c->servers[i].address);
	}
	return 0;
}

/*
 * If a majority of managers is restored from old copies, they can elect a leader whose log
 * contradicts committed entries. libraft 0.22.1 frees such a message twice, so reject it here and
 * keep our log.
 */
static int check_committed(const struct raft_node *n, const char *peer, const struct raft_msg *msg,
			   struct err *e)
{
	const struct raft_append_entries *ae = &msg->message.append_entries;

	if (msg->kind != RAFT_MSG_APPEND || ae->term < raft_node_term(n))
		return 0;
	for (unsigned i = 0;
	     i <= ae->n_entries && ae->prev_log_index + i <= raft_commit_index(&n->raft); i++) {
		raft_term own = libraft_log_term(&n->raft, ae->prev_log_index + i);

		if (own && own != (i ? ae->entries[i - 1].term : ae->prev_log_term))
			return err_set(e, -EBADMSG,
				       "the log of manager %s contradicts committed entry %llu: "
				       "managers were restored from old copies. Run `shoal swarm "
				       "recover --force` on the one whose state you want to keep",
				       peer, ae->prev_log_index + i);
	}
	return 0;
}

static void note_capacity(struct raft_node *n, uint64_t id, unsigned kib)
{
	size_t free_slot = LIMIT_MANAGERS;

	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->capacity[i].id == id) {
			n->capacity[i].kib = kib;
			n->capacity[i].response_ms = world_mono_ms(n->world);
			return;
		}
		if (n->capacity[i].id == 0 && free_slot == LIMIT_MANAGERS)
			free_slot = i;
	}
	if (free_slot == LIMIT_MANAGERS) {
		/*
		 * The table has filled up with former members. Clear it; unknown means enough
		 * space.
		 */
		memset(n->capacity, 0, sizeof(n->capacity));
		free_slot = 0;
	}
	n->capacity[free_slot].id = id;
	n->capacity[free_slot].kib = kib;
	n->capacity[free_slot].response_ms = world_mono_ms(n->world);
}

static bool from_second_leader(const struct raft_node *n, const struct raft_msg *msg)
{
	return msg->kind == RAFT_MSG_APPEND && node_state(n) == RAFT_LEADER &&
	       msg->message.append_entries.term == raft_node_term(n);
}

/*
 * Rejects a message from the leader of an older term, and returns true if it did. libraft 0.22.1
 * would also respond, but leaves the rejected index unset, so in a later term its response could be
 * mistaken for a success.
 */
static bool reject_stale_term(struct raft_node *n, const char *peer, const struct raft_msg *msg)
{
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = msg->from, .server_address = peer};
	struct raft_append_entries_result *r = &m.append_entries_result;

	if (msg->kind == RAFT_MSG_APPEND && msg->message.append_entries.term < raft_node_term(n))
		r->rejected = MAX_OF(msg->message.append_entries.prev_log_index, 1ull);
	else if (msg->kind == RAFT_MSG_SNAPSHOT_BEGIN &&
		 msg->message.install_snapshot.term < raft_node_term(n))
		r->rejected = msg->message.install_snapshot.last_index;
	else
		return false;
	r->version = RESULT_VERSION;
	r->term = raft_node_term(n);
	r->features = RESULT_FEATURE_CAPACITY;
	r->capacity = n->disk->capacity;
	node_send_message(n, &m);
	return true;
}

/*
 * Handles a rejection that arrives after a later success. libraft 0.22.1 would lower the next index
 * below the match index, conclude that too much is in flight, and never send an entry again.
 * Returns true if the rejection is obsolete; otherwise raises its last log index to the match
 * index.
 */
static bool receive_is_overtaken(struct raft_node *n, struct raft_msg *msg)
{
	struct raft_append_entries_result *r = &msg->message.append_entries_result;
	raft_index match = 0;

	if (msg->kind != RAFT_MSG_APPEND_RESULT || r->rejected == 0 ||
	    node_state(n) != RAFT_LEADER || r->term != raft_node_term(n) ||
	    raft_match_index(&n->raft, msg->from, &match) != 0)
		return false;
	r->last_log_index = MAX_OF(r->last_log_index, match);
	return r->rejected <= match;
}

static void note_contact(struct raft_node *n, const struct raft_msg *msg)
{
	uint64_t term = msg->kind == RAFT_MSG_APPEND ? msg->message.append_entries.term
						     : msg->message.install_snapshot.term;

	if (term < raft_node_term(n))
		return;
	n->contact_ms = world_mono_ms(n->world);
	if (msg->kind == RAFT_MSG_APPEND)
		n->leader_commit = msg->message.append_entries.leader_commit;
	if (!n->fresh && msg->kind == RAFT_MSG_APPEND) {
		if (term != n->fresh_term)
			n->fresh_index = 0;
		n->fresh_term = term;
		n->fresh_index = MAX_OF(n->fresh_index, msg->message.append_entries.leader_commit);
	}
}

/*
 * Protects the commit index from an AppendEntries that ends before it but carries a higher leader
 * commit index. libraft 0.22.1 would lower the commit index to the end of that message, and could
 * then label a snapshot of newer state with the older index.
 */
static void keep_commit_index(const struct raft_node *n, struct raft_msg *msg)
{
	struct raft_append_entries *ae = &msg->message.append_entries;

	if (msg->kind == RAFT_MSG_APPEND &&
	    ae->prev_log_index + ae->n_entries < raft_commit_index(&n->raft))
		ae->leader_commit = MIN_OF(ae->leader_commit, raft_commit_index(&n->raft));
}

/*
 * Handles a delayed AppendEntries that starts before the compacted part of the log ends. libraft
 * 0.22.1 would fail to find its first entries and append them to the end of the log. Replace it
 * with an empty message that starts at the snapshot. That is safe, because the snapshot is
 * committed and so matches the leader's log. The response tells the leader where our log ends.
 */
static void begin_at_snapshot(const struct raft_node *n, struct raft_msg *msg)
{
	struct raft_append_entries *ae = &msg->message.append_entries;
	struct libraft_log_start start = libraft_log_start(&n->raft);

	if (msg->kind != RAFT_MSG_APPEND || ae->prev_log_index >= start.compacted)
		return;
	raft_msg_done(msg);
	ae->prev_log_index = start.snapshot_index;
	ae->prev_log_term = start.snapshot_term;
}

/*
 * Returns whether this is a pre-vote response that arrived after we stopped being a candidate.
 * libraft 0.22.1 would still read its candidate state. If that reads as zero, it adopts the term of
 * the pre-vote, which forces the leader to step down.
 */
static bool is_late_pre_vote(const struct raft_node *n, const struct raft_msg *msg)
{
	return msg->message.type == RAFT_REQUEST_VOTE_RESULT &&
	       msg->message.request_vote_result.pre_vote && node_state(n) != RAFT_CANDIDATE;
}

int raft_node_receive(struct raft_node *n, const char *peer, const void *p, size_t len,
		      struct err *e)
{
	struct raft_msg msg;
	int rc;

	if (n->closing || !n->started)
		return 0;
	rc = raft_msg_decode(p, len, &msg, e);
	if (rc < 0)
		return rc;
	rc = check_sender(n, peer, msg.from, e);
	if (rc == 0 && msg.to == n->id)
		rc = check_committed(n, peer, &msg, e);
	/* The message may be addressed to a previous Raft ID of this node. */
	if (rc < 0 || msg.to != n->id || msg.from == n->id || from_second_leader(n, &msg) ||
	    reject_stale_term(n, peer, &msg) || receive_is_overtaken(n, &msg) ||
	    is_late_pre_vote(n, &msg)) {
		raft_msg_done(&msg);
		return rc;
	}
	node_timer_observe(n, peer, &msg);
	if (msg.kind == RAFT_MSG_SNAPSHOT_BEGIN || msg.kind == RAFT_MSG_APPEND)
		note_contact(n, &msg);
	if (msg.kind == RAFT_MSG_SNAPSHOT_BEGIN || msg.kind == RAFT_MSG_SNAPSHOT_CHUNK)
		return node_snapshot_receive(n, peer, &msg, e);
	if (msg.kind == RAFT_MSG_APPEND_RESULT) {
		note_capacity(n, msg.from, msg.message.append_entries_result.capacity);
		node_send_on_result(n, msg.from, &msg.message.append_entries_result);
	}
	msg.message.server_address = peer;
	node_enter(n);
	begin_at_snapshot(n, &msg);
	keep_commit_index(n, &msg);
	node_backlog_split(n, peer, &msg);
	if (msg.kind == RAFT_MSG_APPEND)
		libraft_commit_pending_configuration(&n->raft, n->recv, &msg.message);
	raft_heap_secret(msg.secret);
	if (msg.kind == RAFT_MSG_VOTE)
		libraft_receive_as_voter(&n->raft, n->recv, &msg.message,
					 world_mono_ms(n->world) - n->contact_ms >= n->election_ms);
	else
		n->recv(&n->io, &msg.message);
	raft_heap_secret(false);
	node_leave(n);
	return 0;
}
