/*
 * macvlan and ipvlan networks.
 *
 * Their containers are attached directly to the LAN of a host interface, the parent, with no bridge
 * or firewall rules in between. Endpoints are created through endpoint.h.
 */
#pragma once

#include "net/kernel/host.h"

enum net_lan_kind { NET_LAN_NONE, NET_LAN_MACVLAN, NET_LAN_IPVLAN };
enum net_macvlan_mode {
	NET_MACVLAN_BRIDGE,
	NET_MACVLAN_PRIVATE,
	NET_MACVLAN_VEPA,
	NET_MACVLAN_PASSTHRU
};
enum net_ipvlan_mode { NET_IPVLAN_L2, NET_IPVLAN_L3, NET_IPVLAN_L3S };

struct net_lan {
	enum net_lan_kind kind;
	char parent[NET_IFNAME_MAX]; /* a missing "eth0.10" is created as VLAN 10 on eth0 */
	bool closed;                 /* the parent is an unconnected device that we create */
	enum net_macvlan_mode mode;  /* for ipvlan, one of the first three gives the flag */
	enum net_ipvlan_mode layer;
	unsigned mtu; /* bytes; 0: the parent's */
};

/* Returns whether containers use the parent's MAC address instead of their own. */
static inline bool net_lan_shares_mac(const struct net_lan *l)
{
	return l->kind == NET_LAN_IPVLAN || l->mode == NET_MACVLAN_PASSTHRU;
}

/*
 * Finds or creates the parent. With `try_it`, also creates and removes a test device on it, to
 * detect problems before the first container starts. For -EINVAL and -EOPNOTSUPP, the message
 * suggests a remedy.
 */
int net_lan_create(const struct net_host *h, const struct net_lan *l, bool try_it, struct err *e);
/* Removes the parent if this daemon created it. */
int net_lan_remove(const struct net_host *h, const struct net_lan *l, struct err *e);
