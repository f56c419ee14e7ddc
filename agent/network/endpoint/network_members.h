/*
 * What the host's rules say about single containers (struct net_members). It follows from the
 * endpoints in memory, and is written as a whole whenever one that has a part in it comes or goes.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/bridge/rules.h"

/* Whether endpoints in this network have a part in it; whether one of the container's has. */
bool hostnet_has_members(const struct engine_network_live *net);
bool sandbox_is_member(const struct net_sandbox *sandbox);
/* A copy for the pool, for net_members_done(). */
void network_members_copy(struct networks *nets, struct net_members *ret);
/* Tells the kernel. Without `done` a failure is logged. */
void network_members_sync(struct networks *nets, engine_done done, void *arg);
