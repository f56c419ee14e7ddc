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
#include "base/mem.h"
#include "manager/raft/raft_impl.h"

/* Returns the record of what was last sent to a member. */
static struct node_sent *mark_of(struct raft_node *n, uint64_t id)
{
	for (size_t i = 0; n->sent_term == raft_node_term(n) && i < LIMIT_MANAGERS; i++) {
		if (n->sent[i].id == 0)
			n->sent[i].id = id;
		if (n->sent[i].id == id)
			return &n->sent[i];
	}
	/* The term has changed, or the table has filled up with former members. */
	n->sent_term = raft_node_term(n);
	memset(n->sent, 0, sizeof(n->sent));
	n->sent[0].id = id;
	return &n->sent[0];
}

/* Records an outgoing AppendEntries, of which `entries` entries were sent. */
void node_append_sent(struct raft_node *n, const struct raft_message *m, unsigned entries)
{
	const struct raft_append_entries *ae = &m->append_entries;
	struct node_sent *mark = mark_of(n, m->server_id);

	mark->commit = MIN_OF(ae->leader_commit, ae->prev_log_index + entries);
	if (entries > 0)
		mark->first = ae->prev_log_index + 1;
}

bool node_append_is_repeat(struct raft_node *n, const struct raft_message *m)
{
	return mark_of(n, m->server_id)->first == m->append_entries.prev_log_index + 1;
}

void node_send_empty_append(struct raft_node *n, const struct raft_server *to, uint64_t index,
			    uint64_t term)
{
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES, .server_id = to->id, .server_address = to->address};

	m.append_entries.term = raft_node_term(n);
	m.append_entries.prev_log_index = index;
	m.append_entries.prev_log_term = term;
	m.append_entries.leader_commit = raft_commit_index(&n->raft);
	node_append_sent(n, &m, 0);
	node_send_message(n, &m);
}

/* Notifies each member that has the whole log but does not know that all of it is committed. */
void node_notify_commit(struct raft_node *n)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	raft_index last, match;

	/* Once an entry of this term has been applied, the last entry must be of this term too. */
	if (node_state(n) != RAFT_LEADER || n->applied_term != raft_node_term(n) ||
	    n->entry_expected)
		return;
	last = raft_last_index(&n->raft);
	if (raft_commit_index(&n->raft) != last)
		return;
	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *to = &c->servers[i];

		if (to->id == n->id || raft_match_index(&n->raft, to->id, &match) != 0 ||
		    match != last)
			continue;
		if (mark_of(n, to->id)->commit < last)
			node_send_empty_append(n, to, last, raft_node_term(n));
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
