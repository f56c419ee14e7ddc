/*
 * Sandboxes and their endpoints.
 */
#pragma once

#include "agent/network/state/state.h"

struct net_sandbox *sandbox_find(const struct networks *nets, const char *container);
struct net_sandbox *sandbox_get(struct networks *nets, const char *container);
/* The new endpoint has no names, addresses or row: the caller adds them. */
struct net_ep *sandbox_add(struct net_sandbox *sandbox, struct engine_network_live *net,
			   const char *id);
/* "ethN" unless `chosen` is set. */
void ep_ifname_set(struct net_ep *ep, const char *chosen);
/* The key of c->networks that leads to this network, NULL: none. */
struct endpoint_settings *settings_of(const struct container *c, const char *network);

/* The endpoint that has the default route, and the one that is to have it; NULL: none. */
struct net_ep *sandbox_gateway_now(const struct net_sandbox *sandbox);
/*
 * network_follow.c: gives a task's container that has no default route an endpoint on the gateway
 * bridge, soon and until its end. May be called at any time, and again.
 */
void sandbox_gateway_want(struct net_sandbox *sandbox);

/* Whether the two cannot both be held. */
bool ports_collide(const struct net_port *a, const struct net_port *b);
/* The container that holds a port which is in the way of this one, or NULL. */
const struct container *network_port_holder(const struct networks *nets, const struct net_port *p);
