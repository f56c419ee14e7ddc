/*
 * Bridge networks: one bridge device each in the host's namespace, a gateway address, NAT to the
 * outside and isolation from the other bridges (nftables). Also the gateway bridge that gives
 * containers of overlays their way out: a bridge with `icc` off. Called by the agent.
 */
#pragma once

#include "base/limits/network.h"
#include "base/addr.h"
#include "net/kernel/host.h"

/* How one address family of a bridge is connected with the world outside the host. */
enum net_gateway_mode {
	NET_GATEWAY_NAT,         /* by the host's address; only published ports are open */
	NET_GATEWAY_UNPROTECTED, /* the same, and all ports are open to who has a route */
	NET_GATEWAY_ROUTED,      /* nothing is translated; published ports are open, and ICMP */
	NET_GATEWAY_ISOLATED,    /* of an internal network: the host has no address in it */
};

struct net_bridge_access {
	enum net_gateway_mode mode[2]; /* IPv4, IPv6 */
	struct net_ip source[2]; /* what leaves gets this address; family 0: its interface's */
	bool inhibit_ip4;        /* another machine has the IPv4 gateway's address */
	/* From these interfaces published ports are open at the containers' own addresses. */
	char trusted[LIMIT_BRIDGE_TRUSTED][NET_IFNAME_MAX];
	unsigned trusted_count;
};

struct net_bridge {
	const char *id;        /* the network's id */
	const char *name;      /* the device: "shoal0", "br-<12 of id>", "shoal_gwbridge" */
	struct net_prefix ip4; /* the gateway's address in the subnet; family 0: no IPv4 */
	struct net_prefix ip6; /* the same for IPv6; family 0: IPv6 is off on the device */
	unsigned mtu;          /* bytes; 0 means 1500 */
	bool internal;         /* nothing is forwarded in or out, no NAT */
	bool icc;              /* containers of this network may talk to each other over it */
	bool masquerade;       /* NAT what leaves the subnet (Docker's default is on) */
	bool borrowed;         /* the device is the operator's: see borrow.h */
	bool addressed[2];     /* so are its addresses of IPv4, IPv6, even while it has none */
	struct net_bridge_access access;
};

/* "br-" and the first 12 characters of a network's id. */
void net_bridge_name(const char *id, char ret[NET_IFNAME_MAX]);

/*
 * Makes the bridge or brings an existing one of ours to this state: device, addresses, MTU, IPv6
 * off or with router advertisements ignored, forwarding on, nft rules.
 * -EEXIST: a device of that name is not this network's. -EOPNOTSUPP: the kernel lacks bridges.
 */
int net_bridge_create(const struct net_host *h, const struct net_bridge *b, struct err *e);

/*
 * Removes device and rules (id, name, ip4 and ip6 count). Missing ones are no error; a device that
 * is not this network's is left alone, and a borrowed one is given back.
 */
int net_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e);

/*
 * Switches forwarding of one family on in the thread's namespace, behind net_host.forward_guard.
 * The host goes on taking the router advertisements that it took before.
 */
int net_forward_on(const struct net_host *h, uint8_t family, struct err *e);
