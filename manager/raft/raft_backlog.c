/*
 * Applies a follower's backlog over several event-loop iterations.
 *
 * libraft applies all committed entries as soon as it learns of them. After a restart that is the
 * whole log since the last snapshot, which takes seconds in a large swarm. The commit index in an
 * AppendEntries is therefore lowered to one slice beyond our own. The remainder is the backlog, and
 * a timer commits it slice by slice, with empty messages that the leader could have sent itself.
 *
 * A busy leader sends the commit index of one entry with the next, and then waits for that to be
 * acknowledged. A large entry therefore also joins the backlog until the next one is stored. The
 * follower then applies it while the leader works, instead of while the leader waits.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/raft/raft_impl.h"

#define SLICE_MARKS 4    /* the size of a slice, in marks of raft_size.h: 256 KiB by default */
#define LARGE_PER_MARK 4 /* a large entry is this fraction of a mark: 16 KiB by default */
#define STORE_WAIT_MS 10 /* the longest delay of such an entry, if the disk is slow */

/* Returns the highest commit index that one iteration should reach. It is above the current one. */
static uint64_t slice_end(const struct raft_node *n)
{
	uint64_t from = raft_commit_index(&n->raft);

	return MAX_OF(raft_size_reach(&n->size, from, SLICE_MARKS * n->size.step), from + 1);
}

static bool is_within_slice(const struct raft_node *n, const struct raft_append_entries *ae)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < ae->n_entries; i++)
		bytes += ae->entries[i].buf.len + RAFT_SIZE_ENTRY;
	return bytes <= SLICE_MARKS * n->size.step;
}

bool node_has_backlog(const struct raft_node *n)
{
	const struct node_backlog *b = &n->backlog;
	const char *address;
	raft_id leader;

	if (b->index <= raft_commit_index(&n->raft) || node_state(n) != RAFT_FOLLOWER)
		return false;
	raft_leader((struct raft *)&n->raft, &leader, &address);
	/* With the entry that the leader named, our log matches its log up to there (§5.3). */
	return raft_node_term(n) == b->term && leader == b->leader &&
	       !libraft_is_installing(&n->raft) &&
	       libraft_log_term(&n->raft, b->index) == b->index_term;
}

static void backlog_fire(struct world_timer *t)
{
	struct raft_node *n = container_of(t, struct raft_node, backlog.timer);
	const struct node_backlog *b = &n->backlog;
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES, .server_id = b->leader, .server_address = b->peer};

	if (!node_has_backlog(n))
		return;
	m.append_entries =
		(struct raft_append_entries){.term = b->term,
					     .prev_log_index = b->index,
					     .prev_log_term = b->index_term,
					     .leader_commit = MIN_OF(b->index, slice_end(n))};
	world_timer_start(n->world, t, 0);
	node_enter(n);
	libraft_receive_synthetic(&n->raft, n->recv, &m);
	node_leave(n);
}

/* Returns whether the message commits a large entry, and carries the next one. */
static bool follows_large_entry(const struct raft_node *n, const struct raft_append_entries *ae)
{
	return n->backlog.large_index == ae->prev_log_index && ae->n_entries == 1 &&
	       ae->entries[0].type == RAFT_COMMAND && ae->leader_commit == ae->prev_log_index &&
	       raft_commit_index(&n->raft) + 1 == ae->prev_log_index && !node_has_backlog(n);
}

void node_backlog_split(struct raft_node *n, const char *peer, struct raft_msg *msg)
{
	struct raft_append_entries *ae = &msg->message.append_entries;
	struct node_backlog *b = &n->backlog;
	uint64_t committed;
	bool waits;

	if (msg->kind != RAFT_MSG_APPEND)
		return;
	committed = MIN_OF(ae->leader_commit, ae->prev_log_index + ae->n_entries);
	waits = follows_large_entry(n, ae);
	if (ae->n_entries &&
	    ae->entries[ae->n_entries - 1].buf.len * LARGE_PER_MARK >= n->size.step)
		b->large_index = ae->prev_log_index + ae->n_entries;
	if (!waits &&
	    (committed <= slice_end(n) || (slice_end(n) >= n->size.last && is_within_slice(n, ae))))
		return;
	ae->leader_commit = waits ? raft_commit_index(&n->raft) : slice_end(n);
	if (waits) /* so short a delay must not make the node count as lagging */
		n->leader_commit = MIN_OF(n->leader_commit, (uint64_t)ae->leader_commit);
	b->term = ae->term;
	b->leader = msg->from;
	(void)snprintf(b->peer, sizeof(b->peer), "%s", peer);
	b->index = committed;
	if (committed > ae->prev_log_index)
		b->index_term = ae->entries[committed - ae->prev_log_index - 1].term;
	else if (libraft_log_term(&n->raft, ae->prev_log_index) == ae->prev_log_term)
		b->index_term = libraft_log_term(&n->raft, committed);
	else
		b->index = 0; /* libraft will reject the message */
	b->timer.fire = backlog_fire;
	world_timer_start(n->world, &b->timer, waits ? STORE_WAIT_MS : 0);
}

void node_backlog_stored(struct raft_node *n)
{
	if (!n->closing && node_has_backlog(n))
		world_timer_start(n->world, &n->backlog.timer, 0);
}

void node_backlog_stop(struct raft_node *n)
{
	if (n->backlog.timer.fire)
		world_timer_stop(n->world, &n->backlog.timer);
}
