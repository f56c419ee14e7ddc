/*
 * Resolves the rules of a task's network policy to addresses, from the tables of its overlays.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/policy/filter.h"
#include "net/policy/source_guard.h"

/* A task that a rule names. */
struct policy_peer {
	const struct engine_network_live *net; /* only for comparison */
	struct net_trusted_peer peer;
};

struct policy_peers {
	struct policy_peer *v;
	size_t n;
};

/* Returns whether the rule names the service of this task or frontend. */
bool policy_names_entry(const struct netpolicy_rule *r, const struct session_peer *p);
/*
 * Returns whether the rule has a range that applies in this network. In an overlay, it must lie
 * within a subnet, so that a rule such as 0.0.0.0/0 does not include other services.
 */
bool policy_range_applies(const struct netpolicy_rule *r, const struct engine_network_live *net);

/* Appends the script of the container's filter to `ret`, and the tasks that it names to `peers`. */
void policy_resolve(const struct net_sandbox *sandbox, const struct container *c,
		    const struct netpolicy_rules rules[NETPOLICY_DIRECTIONS],
		    struct policy_peers *peers, struct buf *ret);
