/*
 * Endpoints, which connect a container to a network.
 *
 * An endpoint is a veth pair between the container's namespace and a bridge, or a macvlan or ipvlan
 * device. The bridge is in the host's namespace for a bridge network, and in the overlay's own
 * namespace for an overlay. The agent can create endpoints as soon as the container's network
 * namespace exists.
 */
#pragma once

#include "base/addr.h"
#include "base/limits/network/network.h"
#include "net/kernel/host.h"
#include "net/overlay/lan.h"

/* What an endpoint is attached to. Set exactly one member. */
struct net_segment {
	const char *bridge;  /* a bridge device in the host's namespace */
	const char *overlay; /* the ID of an overlay from net_overlay_create() */
	struct net_lan lan;  /* if `kind` is set, there is no bridge or veth pair; see lan.h */
};

struct net_endpoint {
	const char *id;         /* hexadecimal; see net_endpoint_name() */
	int netns_fd;           /* the container's network namespace */
	const char *ifname;     /* interface name in the container: eth0, eth1, ... */
	struct net_mac mac;     /* all zeros: derived from ip4, or else from ip6 */
	struct net_prefix ip4;  /* family 0: none */
	struct net_prefix ip6;  /* family 0: none, and IPv6 is disabled on the interface */
	struct net_ip gateway4; /* default route; family 0: none on this interface */
	struct net_ip gateway6;
	/* Additional link-local addresses; family 0: unused. An IPv6 one enables IPv6. */
	struct net_ip link_local[LIMIT_LINK_LOCAL];
	unsigned mtu;  /* bytes; 0: the bridge's MTU */
	bool isolated; /* cannot reach the bridge's other isolated ports (icc off) */
	bool borrower; /* the bridge is borrowed and must keep its own MAC and MTU */
	bool hairpin;  /* frames may return to the sender, as through its own published port */
};

/* Formats the host-side name: "veth" and the first seven characters of the endpoint's ID. */
void net_endpoint_name(const char *id, char ret[NET_IFNAME_MAX]);

/*
 * Creates or updates the endpoint. An intact veth pair is kept, so connections survive; a
 * mismatched one is replaced. Stores the MAC address in `ret_mac` unless that is NULL. Returns
 * -ENODEV if the bridge is missing, and -EEXIST if another interface has the name.
 */
int net_endpoint_create(const struct net_host *h, const struct net_segment *s,
			const struct net_endpoint *ep, struct net_mac *ret_mac, struct err *e);

/* Removes the endpoint. Returns 0 if it, or the whole segment, is already gone. */
int net_endpoint_remove(const struct net_host *h, const struct net_segment *s, const char *id,
			struct err *e);

/*
 * Deletes the namespace's neighbour cache entries for these addresses, so that connecting to one
 * fails quickly with EHOSTUNREACH. Addresses without an entry are ignored.
 */
int net_neighbours_flush(int netns_fd, const struct net_ip *ips, size_t count, struct err *e);
