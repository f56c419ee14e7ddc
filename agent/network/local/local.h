/*
 * Networks whose addresses this host gives out: bridge, macvlan and ipvlan. What the files that
 * judge, make and remove them share; see networks.h for the rest.
 */
#pragma once

#include "agent/network/state/state.h"

/* network_create.c */
/* Asks again for the removal that waits, if one does. */
void network_removal_resume(struct engine_network_live *net);
/*
 * Calls `cb` once the gateway bridge exists, or with the reason why it cannot be made. If it exists
 * already, true is returned and `cb` is not called.
 */
typedef void network_gateway_cb(void *arg, int status, const struct err *e);
bool network_gateway_want(struct networks *nets, network_gateway_cb *cb, void *arg);
/*
 * Gives the gateway bridge its IPv6 subnet; true if that is new. It is not stored: the bridge has
 * it, and the host forwards IPv6, only once a container needs it.
 */
bool network_gateway_add_ip6(struct engine_network_live *net);
/* Whether this endpoint on the gateway bridge is to have IPv6. If so, the bridge gets it. */
bool network_gateway_offer_ip6(const struct net_ep *ep);

/* network_spec.c */
/*
 * Fills in a specification that was checked: what the configuration network that it names
 * says and the daemon's default options. Then it is judged again, and beside the other networks.
 */
int network_spec_complete(const struct networks *nets, const char *id, struct network_spec *spec,
			  struct err *e);

/* network_subnets.c */
/*
 * Makes pub.ipam and the pools anew from pub.spec. What it chooses is apart from `host`. It borrows
 * its bridge if that is one of `foreign`, which may be NULL for a predefined network.
 */
int network_choose(struct engine_network_live *net, const struct net_prefix *host, size_t n_host,
		   const struct net_foreigns *foreign, struct err *e);
/* One of `host` that a bridge's subnet overlaps (with `same`: equals), or NULL. */
const struct net_prefix *network_route_met(const struct engine_network_live *net,
					   const struct net_prefix *host, size_t n_host, bool same);

/* network_swarm.c: such networks with the scope of the swarm */
void network_swarm_set(struct networks *nets, const struct network *n);
/* Such a network by its id (may be NULL), or NULL. */
struct engine_network_live *network_swarm_find(const struct networks *nets, const char *id);
/* If the table is of such a network, which has no use for it, it is confirmed at once. */
bool network_swarm_confirm(struct networks *nets, const struct session_peers *p);
/* Removes it if it has no endpoint and the managers do not name it. */
void network_swarm_settle(struct engine_network_live *net);
/*
 * True if all such networks of the container have their subnets. Otherwise one gets them, and `cb`
 * is called later: ask again then, unless it gives the reason why that failed.
 */
bool network_swarm_want(struct networks *nets, const struct container *c, network_gateway_cb *cb,
			void *arg);
