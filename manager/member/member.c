/*
 * Accessors for the manager's local state; see member.h.
 */
#include "manager/member/member.h"

#include <string.h>

#include "manager/member/manager_impl.h"
#include "manager/raft/raft_link.h"

struct store *manager_store(struct manager *m)
{
	return replica_store(m->replica);
}

const char *manager_leader(struct manager *m)
{
	return raft_node_leader(replica_raft(m->replica));
}

bool manager_is_leading(const struct manager *m)
{
	return replica_is_leading(m->replica);
}

const struct world *manager_world(struct manager *m)
{
	return m->config.world;
}

const char *manager_self(const struct manager *m)
{
	return m->node;
}

const struct ca_transport *manager_ca_transport(const struct manager *m)
{
	return &m->config.external_ca;
}

struct stream_hub *manager_hub(const struct manager *m)
{
	return m->config.hub;
}

int64_t manager_now_ns(struct manager *m)
{
	return replica_now_ns(m->replica);
}

struct clock_mark manager_clock_mark(const struct manager *m, int64_t now_ns)
{
	return replica_clock_mark(m->replica, now_ns);
}

struct raft_node *manager_raft(struct manager *m)
{
	return replica_raft(m->replica);
}

const struct histogram *manager_write_latency(const struct manager *m)
{
	return replica_write_latency(m->replica);
}

/* The kernel keeps the streams of a hung daemon open. Without a leader, a node's state is old. */
static bool manager_is_hung(struct manager *m, const char *node)
{
	const struct node *n = store_node(manager_store(m), node);

	return n && n->status.state == NODE_DOWN && manager_leader(m) &&
	       raft_link_is_silent(m->link, node);
}

enum node_reachability manager_reachability(struct manager *m, const char *node)
{
	if (strcmp(node, m->node) == 0 ||
	    (raft_link_is_up(m->link, node) && !manager_is_hung(m, node)))
		return REACHABILITY_REACHABLE;
	return REACHABILITY_UNREACHABLE;
}

bool manager_has_other_voter(struct manager *m)
{
	const struct raft_member *v;
	size_t n = raft_node_members(replica_raft(m->replica), &v);

	for (size_t i = 0; i < n; i++)
		if (v[i].role == RAFT_NODE_VOTER && strcmp(v[i].node, m->node) != 0)
			return true;
	return false;
}

struct services *manager_services(const struct manager *m)
{
	return m->services;
}

struct forward *manager_forward(const struct manager *m)
{
	return m->forward;
}
