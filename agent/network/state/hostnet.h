/*
 * One network of this host.
 */
#pragma once

#include "agent/network/state/state.h"

struct engine_network_live *hostnet_new(struct networks *nets, const char *id, const char *name,
					const char *driver, const char *scope);
/* Pools, gateways and settings from pub.spec and pub.ipam. */
int hostnet_configure(struct engine_network_live *net, struct err *e);
/* The same for one subnet of pub.ipam. */
int hostnet_pool_add(struct engine_network_live *net, struct ipam_pool *config, struct err *e);
struct engine_network_live *hostnet_find(const struct networks *nets, const char *id);
struct engine_network_live *hostnet_by_name(const struct networks *nets, const char *name);
/* By id, name, or a prefix of the id, as engine_network_find(). */
int hostnet_resolve(const struct networks *nets, const char *ref, struct engine_network_live **ret,
		    struct err *e);
/* Out of the table; freed once its operations have ended. */
void hostnet_drop(struct engine_network_live *net);
void hostnet_free(struct engine_network_live *net);
bool hostnet_is(const struct engine_network_live *net, const char *driver);
/* Whether this host gives out its addresses: bridge, macvlan and ipvlan (network_local.h). */
bool hostnet_is_local(const struct engine_network_live *net);
/* Whether such a one has its subnets and settings by now. */
bool hostnet_has_pools(const struct engine_network_live *net);
/* Whether one of them is of IPv4 (0) or IPv6 (1). */
bool hostnet_has_family(const struct engine_network_live *net, int at);
/* The one that holds this address, or NULL. */
const struct hostnet_subnet *hostnet_subnet_of(const struct engine_network_live *net,
					       const struct net_ip *ip);
/* False: the address is taken already, or in none of them. */
bool hostnet_address_take(struct engine_network_live *net, const struct net_ip *ip);
/* Takes a free one, from the first subnet of that family that has any. */
bool hostnet_address_next(struct engine_network_live *net, int at, struct net_ip *ret);
void hostnet_pools_free(struct engine_network_live *net);
void hostnet_bridge(const struct engine_network_live *net, struct net_bridge *ret);
/* Makes its devices if they do not exist. Operations that are started after it find them. */
void hostnet_raise(struct engine_network_live *net);
/* Brings a bridge that exists to its settings, which have changed. */
void hostnet_raise_again(struct engine_network_live *net);
void network_tell(struct engine_network_live *net, const char *action, const char *container);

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
