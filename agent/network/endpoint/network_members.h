/*
 * Firewall rules that refer to individual containers (struct net_members).
 *
 * They exist for endpoints on borrowed bridges, and for links on a default bridge without
 * inter-container communication. The whole set is derived from the endpoints in memory and
 * rewritten whenever such an endpoint is added or removed.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/bridge/rules.h"

/* Whether this network's endpoints, or any of this sandbox's, need such rules. */
bool hostnet_has_members(const struct engine_network_live *net);
bool sandbox_is_member(const struct net_sandbox *sandbox);
/* Marks the endpoints that may reach link-local addresses. Returns whether a sync is needed. */
bool sandbox_link_local_update(struct net_sandbox *sandbox, const struct container *c);
/* Builds the set for use on the thread pool. Free it with net_members_done(). */
void network_members_copy(struct networks *nets, struct net_members *ret);
/* Writes the set to the kernel. If `done` is NULL, a failure is logged. */
void network_members_sync(struct networks *nets, engine_done done, void *arg);
