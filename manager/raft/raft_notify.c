/*
 * Sends the commit index to followers without delay.
 *
 * libraft sends it only with the next entry or heartbeat, which in an idle cluster can take one and
 * a half heartbeat intervals. Reads on a follower, and writes forwarded by one, would have to wait
 * that long. A leader with nothing else to send therefore sends an empty AppendEntries immediately.
 */
#include <raft.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "manager/raft/raft_impl.h"

/* Returns the record of what was last sent to a member, or NULL if the table is full. */
static struct node_sent *mark_of(struct raft_node *n, uint64_t id)
{
	if (n->sent_term != n->raft.current_term) {
		n->sent_term = n->raft.current_term;
		memset(n->sent, 0, sizeof(n->sent));
	}
	for (size_t i = 0; i < LIMIT_MANAGERS; i++) {
		if (n->sent[i].id == 0)
			n->sent[i].id = id;
		if (n->sent[i].id == id)
			return &n->sent[i];
	}
	return NULL;
}

/* Records an outgoing AppendEntries, of which `entries` entries were sent. */
void node_append_sent(struct raft_node *n, const struct raft_message *m, unsigned entries)
{
	const struct raft_append_entries *ae = &m->append_entries;
	struct node_sent *mark = mark_of(n, m->server_id);

	if (!mark)
		return;
	mark->commit = MIN_OF(ae->leader_commit, ae->prev_log_index + entries);
	if (entries > 0)
		mark->first = ae->prev_log_index + 1;
}

bool node_append_is_repeat(struct raft_node *n, const struct raft_message *m)
{
	const struct node_sent *mark = mark_of(n, m->server_id);

	return mark && mark->first == m->append_entries.prev_log_index + 1;
}

void node_send_empty_append(struct raft_node *n, const struct raft_server *to, uint64_t index,
			    uint64_t term)
{
	auto_buf frame = BUF_INIT(LIMIT_FRAME);
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES, .server_id = to->id, .server_address = to->address};

	m.append_entries.term = n->raft.current_term;
	m.append_entries.prev_log_index = index;
	m.append_entries.prev_log_term = term;
	m.append_entries.leader_commit = n->raft.commit_index;
	node_append_sent(n, &m, 0);
	if (raft_msg_encode(&frame, n->raft.id, &m, 0, 0) == 0)
		n->transport.send(n->transport.arg, to->address, frame.p, frame.len);
}

/* Notifies each member that has the whole log but does not know that all of it is committed. */
void node_notify_commit(struct raft_node *n)
{
	struct raft *r = &n->raft;
	raft_index last, match;

	/* Once an entry of this term has been applied, the last entry must be of this term too. */
	if (r->state != RAFT_LEADER || n->applied_term != r->current_term || n->entry_expected)
		return;
	last = raft_last_index(r);
	if (r->commit_index != last)
		return;
	for (unsigned i = 0; i < r->configuration.n; i++) {
		const struct raft_server *to = &r->configuration.servers[i];
		const struct node_sent *mark;

		if (to->id == r->id || raft_match_index(r, to->id, &match) != 0 || match != last)
			continue;
		mark = mark_of(n, to->id);
		if (mark && mark->commit < last)
			node_send_empty_append(n, to, last, r->current_term);
	}
}

void raft_node_expect_entry(struct raft_node *n, bool expected)
{
	bool withdrawn = n->entry_expected && !expected;

	n->entry_expected = expected;
	/* Inside the node, node_poll() does it. */
	if (withdrawn && !n->inside && !n->polling && !n->closing)
		node_notify_commit(n);
}
