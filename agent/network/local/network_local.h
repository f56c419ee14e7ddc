/*
 * Networks whose addresses this host gives out: bridge, macvlan and ipvlan. What the files that
 * judge, make and remove them share; see networks.h for the rest.
 */
#pragma once

#include "agent/network/networks.h"

#define OPTION_BINDING "com.docker.network.bridge.host_binding_ipv4"
#define OPTION_IPV4 "com.docker.network.enable_ipv4"
#define OPTION_IPV6 "com.docker.network.enable_ipv6"

/* network_options.c */
int network_option_bool(const char *key, const char *text, bool *ret, struct err *e);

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

/* hostnet.c */
/* What is to be removed of a network, as a copy for the pool. */
struct network_devices {
	char id[ID_HOST_LEN + 1];
	char device[NET_IFNAME_MAX];
	struct net_bridge bridge; /* without a name: none */
	struct net_lan lan;       /* without a kind: none */
};
void hostnet_devices_to_remove(const struct engine_network_live *net, struct network_devices *ret);
/* Blocks. */
int network_devices_remove(const struct net_host *h, const struct network_devices *d,
			   struct err *e);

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
