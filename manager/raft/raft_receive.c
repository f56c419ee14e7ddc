/*
 * Filters incoming Raft messages before libraft sees them.
 *
 * libraft 0.22.1 mishandles some valid messages. The functions here answer, correct or drop those.
 * README.md lists all the workarounds.
 */
#include <raft.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"

/* The values that libraft puts in its own AppendEntries responses. */
#define RESULT_VERSION 2
#define RESULT_FEATURE_CAPACITY 1

static int check_sender(const struct raft_node *n, const char *peer, uint64_t from, struct err *e)
{
	const struct raft_configuration *c = &n->raft.configuration;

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

	if (msg->kind != RAFT_MSG_APPEND || ae->term < n->raft.current_term)
		return 0;
	for (unsigned i = 0; i <= ae->n_entries && ae->prev_log_index + i <= n->raft.commit_index;
	     i++) {
		raft_term own = node_log_term(&n->raft, ae->prev_log_index + i);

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
	return msg->kind == RAFT_MSG_APPEND && n->raft.state == RAFT_LEADER &&
	       msg->message.append_entries.term == n->raft.current_term;
}

/*
 * Rejects a message from the leader of an older term, and returns true if it did. libraft 0.22.1
 * would also respond, but leaves the rejected index unset, so in a later term its response could be
 * mistaken for a success.
 */
static bool reject_stale_term(struct raft_node *n, const char *peer, const struct raft_msg *msg)
{
	auto_buf frame = BUF_INIT(LIMIT_FRAME);
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = msg->from};
	struct raft_append_entries_result *r = &m.append_entries_result;

	if (msg->kind == RAFT_MSG_APPEND && msg->message.append_entries.term < n->raft.current_term)
		r->rejected = MAX_OF(msg->message.append_entries.prev_log_index, 1ull);
	else if (msg->kind == RAFT_MSG_SNAPSHOT_BEGIN &&
		 msg->message.install_snapshot.term < n->raft.current_term)
		r->rejected = msg->message.install_snapshot.last_index;
	else
		return false;
	r->version = RESULT_VERSION;
	r->term = n->raft.current_term;
	r->features = RESULT_FEATURE_CAPACITY;
	r->capacity = n->disk->capacity;
	if (raft_msg_encode(&frame, n->raft.id, &m, 0, 0) == 0)
		n->transport.send(n->transport.arg, peer, frame.p, frame.len);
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
	    n->raft.state != RAFT_LEADER || r->term != n->raft.current_term ||
	    raft_match_index(&n->raft, msg->from, &match) != 0)
		return false;
	r->last_log_index = MAX_OF(r->last_log_index, match);
	return r->rejected <= match;
}

static void note_contact(struct raft_node *n, const struct raft_msg *msg)
{
	uint64_t term = msg->kind == RAFT_MSG_APPEND ? msg->message.append_entries.term
						     : msg->message.install_snapshot.term;

	if (term < n->raft.current_term)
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
 * Passes a message to libraft, letting a spare grant votes.
 *
 * In Raft, the candidate's configuration decides whose votes count. This member may have been
 * promoted without knowing it yet, and the candidate may need it for a quorum. libraft 0.22.1 never
 * votes as a spare, so a cluster whose leader dies during a promotion could stay leaderless
 * forever. A spare also never forgets a silent leader, which would make it reject the request, so
 * that is cleared too.
 */
static void receive_as_voter(struct raft_node *n, struct raft_msg *msg)
{
	struct raft_configuration *c = &n->raft.configuration;
	struct raft_server *servers = c->servers;
	unsigned i = 0;
	int role;

	while (i < c->n && c->servers[i].id != n->raft.id)
		i++;
	if (msg->kind != RAFT_MSG_VOTE || i == c->n || servers[i].role == RAFT_VOTER) {
		n->recv(&n->io, &msg->message);
		return;
	}
	if (n->raft.state == RAFT_FOLLOWER && n->raft.follower_state.current_leader.id &&
	    world_mono_ms(n->world) - n->contact_ms >= n->raft.election_timeout) {
		raft_free(n->raft.follower_state.current_leader.address);
		n->raft.follower_state.current_leader.address = NULL;
		n->raft.follower_state.current_leader.id = 0;
	}
	role = servers[i].role;
	servers[i].role = RAFT_VOTER;
	n->recv(&n->io, &msg->message);
	if (c->servers == servers) /* always true: RequestVote does not change the configuration */
		servers[i].role = role;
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
	    ae->prev_log_index + ae->n_entries < n->raft.commit_index)
		ae->leader_commit = MIN_OF(ae->leader_commit, n->raft.commit_index);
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
	const struct raft_trail *t = &n->raft.trail;

	if (msg->kind != RAFT_MSG_APPEND || ae->prev_log_index >= t->offset)
		return;
	raft_msg_done(msg);
	ae->prev_log_index = t->snapshot.index;
	ae->prev_log_term = t->snapshot.term;
}

/*
 * The configuration changes one step at a time, so a new configuration entry implies that the
 * pending one is committed. libraft 0.22.1 forgets the pending one instead, and could later roll
 * back past it to an obsolete configuration. Make it commit that entry first, by delivering the
 * same message without entries.
 */
static void commit_pending_change(struct raft_node *n, const struct raft_msg *msg)
{
	const struct raft_append_entries *ae = &msg->message.append_entries;
	raft_index open = n->raft.configuration_uncommitted_index;
	struct raft_message first = msg->message;

	if (msg->kind != RAFT_MSG_APPEND || open == 0 || n->raft.snapshot.installing ||
	    ae->n_entries == 0 || ae->entries[0].type != RAFT_CHANGE || ae->prev_log_index < open)
		return;
	first.append_entries.entries = NULL;
	first.append_entries.n_entries = 0;
	first.append_entries.leader_commit = MAX_OF(ae->leader_commit, open);
	n->recv(&n->io, &first);
}

/*
 * Returns whether this is a pre-vote response that arrived after we stopped being a candidate.
 * libraft 0.22.1 would still read its candidate state. If that reads as zero, it adopts the term of
 * the pre-vote, which forces the leader to step down.
 */
static bool is_late_pre_vote(const struct raft_node *n, const struct raft_msg *msg)
{
	return msg->message.type == RAFT_REQUEST_VOTE_RESULT &&
	       msg->message.request_vote_result.pre_vote && n->raft.state != RAFT_CANDIDATE;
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
	if (rc == 0 && msg.to == n->raft.id)
		rc = check_committed(n, peer, &msg, e);
	/* The message may be addressed to a previous Raft ID of this node. */
	if (rc < 0 || msg.to != n->raft.id || msg.from == n->raft.id ||
	    from_second_leader(n, &msg) || reject_stale_term(n, peer, &msg) ||
	    receive_is_overtaken(n, &msg) || is_late_pre_vote(n, &msg)) {
		raft_msg_done(&msg);
		return rc;
	}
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
	commit_pending_change(n, &msg);
	raft_heap_secret(msg.secret);
	receive_as_voter(n, &msg);
	raft_heap_secret(false);
	node_leave(n);
	return 0;
}
