/*
 * macvlan and ipvlan: containers stand in the LAN of one of the host's interfaces, their parent,
 * with no bridge and no rules in between. Called by the agent; endpoints are made through
 * endpoint.h.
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
	char parent[NET_IFNAME_MAX]; /* "eth0.10" is made, as VLAN 10 of eth0, if it is missing */
	bool closed;                 /* the parent is a device of ours that leads nowhere */
	enum net_macvlan_mode mode;  /* ipvlan has the first three as its flag */
	enum net_ipvlan_mode layer;
	unsigned mtu; /* bytes; 0: the parent's */
};

/* Whether containers have the parent's MAC, and none of their own. */
static inline bool net_lan_shares_mac(const struct net_lan *l)
{
	return l->kind == NET_LAN_IPVLAN || l->mode == NET_MACVLAN_PASSTHRU;
}

/*
 * Finds or makes the parent. With `try_it` a device is made on it and removed again, so that what
 * cannot work is known before the first container. -EINVAL and -EOPNOTSUPP say what to do.
 */
int net_lan_create(const struct net_host *h, const struct net_lan *l, bool try_it, struct err *e);
/* Removes the parent if this daemon has made it. */
int net_lan_remove(const struct net_host *h, const struct net_lan *l, struct err *e);
