/*
 * Bridge networks.
 *
 * Each network is a bridge device in the host's namespace, with a gateway address and nftables
 * rules for outbound NAT and for isolation from other bridges. The gateway bridge, which connects
 * overlay containers to external networks, is such a bridge with `icc` off.
 */
#pragma once

#include "base/addr.h"
#include "base/limits/network/network.h"
#include "net/bridge/forwarding.h"
#include "net/kernel/host.h"

/* How one address family of a bridge is connected to external networks (Docker's gateway modes). */
enum net_gateway_mode {
	NET_GATEWAY_NAT,         /* NAT; only published ports are reachable */
	NET_GATEWAY_UNPROTECTED, /* NAT, but all ports are reachable by direct routing */
	NET_GATEWAY_ROUTED,      /* no NAT; published ports and ICMP are reachable */
	NET_GATEWAY_ISOLATED,    /* internal network in which the host has no address */
	NET_GATEWAY_OPEN,        /* no NAT, and all ports are reachable; for "ip6tables": false */
};

struct net_bridge_access {
	enum net_gateway_mode mode[2]; /* IPv4, IPv6 */
	struct net_ip source[2];       /* SNAT address; family 0: masquerade */
	bool inhibit_ip4;              /* another host has the IPv4 gateway address */
	/* Interfaces from which published ports are reachable at the containers' own addresses. */
	char trusted[LIMIT_BRIDGE_TRUSTED][NET_IFNAME_MAX];
	unsigned trusted_count;
};

struct net_bridge {
	const char *id;        /* the network's ID */
	const char *name;      /* device name: "shoal0", "br-<ID prefix>", "shoal_gwbridge" */
	struct net_prefix ip4; /* gateway address and prefix length; family 0: no IPv4 */
	struct net_prefix ip6; /* the same for IPv6; family 0 disables IPv6 on the device */
	unsigned mtu;          /* bytes; 0 means 1500 */
	bool internal;         /* no forwarding in or out, and no NAT */
	bool icc;              /* containers on this bridge may reach each other */
	bool masquerade;       /* NAT outgoing traffic (Docker's default) */
	bool borrowed;         /* the operator created the device; see borrow.h */
	/* the operator manages its IPv4, IPv6 addresses, even if none is set now */
	bool addressed[2];
	struct net_bridge_access access;
};

/* Formats the default device name: "br-" and the first 12 characters of the network's ID. */
void net_bridge_name(const char *id, char ret[NET_IFNAME_MAX]);

/*
 * Creates the bridge, or updates an existing one of ours: its addresses, MTU, IPv6 settings and
 * nftables rules. Enables IP forwarding unless the network is internal. Returns -EEXIST if the name
 * belongs to another device, and -EOPNOTSUPP if the kernel does not support bridges.
 */
int net_bridge_create(const struct net_host *h, const struct net_bridge *b, struct err *e);

/*
 * Removes the device and its rules; missing ones are not an error. A device that does not belong to
 * this network is left alone, and a borrowed one is only released.
 */
int net_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e);
