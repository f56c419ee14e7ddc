/*
 * All uses of libraft's private state. libraft.h gives the reason for each.
 */
#include "manager/raft/libraft.h"

#include "base/mem.h"

void libraft_set_tracer(struct raft *r, struct raft_tracer *tracer)
{
	r->tracer = tracer;
}

const struct raft_configuration *libraft_configuration(const struct raft *r)
{
	return &r->configuration;
}

const struct raft_configuration *libraft_committed_configuration(const struct raft *r)
{
	return &r->configuration_committed;
}

raft_index libraft_committed_configuration_index(const struct raft *r)
{
	return r->configuration_committed_index;
}

raft_index libraft_pending_configuration_index(const struct raft *r)
{
	return r->configuration_uncommitted_index;
}

bool libraft_is_changing(const struct raft *r)
{
	return r->configuration_uncommitted_index != 0 || r->leader_state.promotee_id != 0 ||
	       raft_transferee(r) != 0;
}

bool libraft_change_is_running(const struct raft *r, const struct raft_change *req)
{
	return r->legacy.change == req;
}

bool libraft_transfer_is_running(const struct raft *r, const struct raft_transfer *req)
{
	return r->transfer == req;
}

struct libraft_log_start libraft_log_start(const struct raft *r)
{
	return (struct libraft_log_start){.compacted = r->trail.offset,
					  .snapshot_index = r->trail.snapshot.index,
					  .snapshot_term = r->trail.snapshot.term};
}

raft_term libraft_log_term(const struct raft *r, raft_index index)
{
	const struct raft_trail *t = &r->trail; /* a ring with the last index of each term */

	if (index <= t->offset)
		return index == t->snapshot.index ? t->snapshot.term : 0;
	for (unsigned i = t->front; i != t->back; i = (i + 1) % t->size)
		if (index <= t->records[i].index)
			return t->records[i].term;
	return 0;
}

bool libraft_is_installing(const struct raft *r)
{
	return r->snapshot.installing;
}

void libraft_receive_as_voter(struct raft *r, raft_io_recv_cb recv, struct raft_message *m,
			      bool leader_is_silent)
{
	struct raft_server *servers = r->configuration.servers;
	unsigned i = 0;
	int role;

	while (i < r->configuration.n && servers[i].id != r->id)
		i++;
	if (i == r->configuration.n || servers[i].role == RAFT_VOTER) {
		recv(r->io, m);
		return;
	}
	if (r->state == RAFT_FOLLOWER && r->follower_state.current_leader.id && leader_is_silent) {
		raft_free(TAKE_PTR(r->follower_state.current_leader.address));
		r->follower_state.current_leader.id = 0;
	}
	role = servers[i].role;
	servers[i].role = RAFT_VOTER;
	recv(r->io, m);
	if (r->configuration.servers == servers) /* always: a vote changes no configuration */
		servers[i].role = role;
}

void libraft_restart_election_timer(struct raft *r, raft_time now)
{
	r->election_timer_start = now;
}

raft_time libraft_elected_at(const struct raft *r)
{
	return r->election_timer_start;
}

void libraft_count_responses_since(struct raft *r, raft_time since)
{
	r->election_timer_start = MIN_OF(r->election_timer_start, since);
}

void libraft_receive_synthetic(struct raft *r, raft_io_recv_cb recv, struct raft_message *m)
{
	raft_time started = r->election_timer_start;

	recv(r->io, m);
	r->election_timer_start = started;
}

void libraft_commit_pending_configuration(struct raft *r, raft_io_recv_cb recv,
					  const struct raft_message *m)
{
	const struct raft_append_entries *ae = &m->append_entries;
	raft_index pending = r->configuration_uncommitted_index;
	struct raft_message empty = *m;

	if (pending == 0 || r->snapshot.installing || ae->n_entries == 0 ||
	    ae->entries[0].type != RAFT_CHANGE || ae->prev_log_index < pending)
		return;
	empty.append_entries.entries = NULL;
	empty.append_entries.n_entries = 0;
	empty.append_entries.leader_commit = MAX_OF(ae->leader_commit, pending);
	recv(r->io, &empty);
}
