/*
 * Stores a task's network policy with its container, so that a restarted daemon has it at once.
 */
#include "agent/container/state/container_live.h"
#include "agent/network/network.h"
#include "model/netpolicy/netpolicy.h"

void engine_container_policy_set(struct engine *engine, struct container *c,
				 const struct netpolicy *policy)
{
	static const struct netpolicy removed;
	/* Packet sockets bypass the filter. A running process cannot lose the capability. */
	bool drops_raw = policy && policy->to && c->status != CONTAINER_RUNNING &&
			 c->phase != PHASE_SPAWNING && c->phase != PHASE_LAUNCHING &&
			 !strs_has(&c->host.cap_drop, "CAP_NET_RAW");

	if (c->status == CONTAINER_REMOVING || (!drops_raw && netpolicy_equal(c->policy, policy)))
		return;
	if (drops_raw)
		strs_add(&c->host.cap_drop, "CAP_NET_RAW");
	table_free(&netpolicy_table, c->policy);
	c->policy = table_dup(&netpolicy_table, policy ? policy : &removed);
	container_save(c->live);
	network_container_policy_changed(engine, c);
}

void engine_container_link_local_set(struct engine *engine, struct container *c, bool closed)
{
	if (c->status == CONTAINER_REMOVING || c->link_local_closed == closed)
		return;
	c->link_local_closed = closed;
	container_save(c->live);
	network_container_link_local_changed(engine, c);
}
