/*
 * Local networks: bridge, macvlan and ipvlan.
 *
 * This host allocates their addresses itself. A local network can also have swarm scope; the
 * managers then distribute only its specification. A "borrowed" bridge is one that existed before
 * its network was created and that Shoal does not own.
 */
#pragma once

#include "agent/network/state/state.h"

/* network_create.c */
/* Retries the network's pending removal, if there is one. */
void network_removal_resume(struct engine_network_live *net);
/*
 * Returns true if the gateway bridge exists. Otherwise it creates the
 * bridge, returns false and calls `cb` with the result.
 */
bool network_gateway_want(struct networks *nets, engine_done cb, void *arg);
/*
 * Adds an IPv6 subnet to the gateway bridge, and returns true if it had none. The subnet is not
 * stored, so that the host forwards IPv6 only once a container needs it.
 */
bool network_gateway_add_ip6(struct engine_network_live *net);
/* Whether this endpoint on the gateway bridge needs IPv6. If so, enables IPv6 on the bridge. */
bool network_gateway_offer_ip6(const struct net_ep *ep);

/* network_spec.c */
/*
 * Completes a validated specification from its configuration network and the daemon's default
 * options. Then validates it again, and checks it for conflicts with other networks.
 */
int network_spec_complete(const struct networks *nets, const char *id, struct network_spec *spec,
			  struct err *e);

/* network_subnets.c */
/*
 * Rebuilds pub.ipam and the address pools from pub.spec. Subnets that it chooses avoid the routes
 * in `host`. Borrows the bridge if it is among `foreign`, which may be NULL for a predefined
 * network.
 */
int network_choose(struct engine_network_live *net, const struct net_prefix *host, size_t n_host,
		   const struct net_foreigns *foreign, struct err *e);
/* Returns a route in `host` that overlaps the bridge's subnet (equals it, if `same`), or NULL. */
const struct net_prefix *network_route_overlap(const struct engine_network_live *net,
					       const struct net_prefix *host, size_t n_host,
					       bool same);

/* Registers a swarm-scoped local network that the managers assigned to this node. */
void network_swarm_set(struct networks *nets, const struct network *n);
/* Returns the swarm-scoped local network with this ID, or NULL. `id` may be NULL. */
struct engine_network_live *network_swarm_find(const struct networks *nets, const char *id);
/*
 * Returns true if `p` is a table for such a network. It is not needed, so it is confirmed at once.
 */
bool network_swarm_confirm(struct networks *nets, const struct session_peers *p);
/* Removes the network if it has no endpoints and is no longer assigned to this node. */
void network_swarm_settle(struct engine_network_live *net);
/*
 * Returns true if all of the container's swarm-scoped local networks have subnets. Otherwise starts
 * allocating them for one network and calls `cb` later; if that reports success, call this again.
 */
bool network_swarm_want(struct networks *nets, const struct container *c, engine_done cb,
			void *arg);
