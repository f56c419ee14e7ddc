/*
 * Queries about the host's network: kernel features, subnets in use, the uplink's MTU and the
 * address to advertise.
 *
 * Nothing on the host is changed; features are tried in a temporary namespace. The agent uses these
 * for the warnings in `docker info` and to choose pools, as do `swarm init` and `swarm join` to
 * choose an address.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"
#include "net/kernel/host.h"

/* The daemon probes the features before NET_FEATURES_BASIC, and `shoald --check` all of them. */
enum net_feature {
	NET_FEATURE_BRIDGE,
	NET_FEATURE_VETH,
	NET_FEATURE_NFTABLES,
	NET_FEATURE_VXLAN,
	NET_FEATURES_BASIC,
	NET_FEATURE_NFT_BALANCING = NET_FEATURES_BASIC,
	NET_FEATURE_NFT_BRIDGE,
	NET_FEATURE_WIREGUARD,
	NET_FEATURE_XFRM,
	NET_FEATURE_MACVLAN,
	NET_FEATURE_IPVLAN,
	NET_FEATURES,
};

struct net_feature_info {
	const char *name;
	const char *modules;     /* the kernel modules that provide it */
	const char *consequence; /* of its absence, as a clause */
	bool required;           /* containers in the default network need it */
	/* It is probed by creating a device of this kind, or else by running this script. */
	const char *link_kind, *script;
};
extern const struct net_feature_info net_feature_infos[NET_FEATURES];

struct net_features {
	bool missing[NET_FEATURES];
};

/*
 * Probes the first `n` features, which takes milliseconds and may autoload kernel modules. Unless
 * `ret_causes` is NULL, it has `n` elements and gets the error for each missing feature.
 */
int net_features_probe(size_t n, struct net_features *ret, struct err *ret_causes, struct err *e);
/* Returns -EOPNOTSUPP if the kernel has neither WireGuard nor ESP. It may autoload them. */
int net_ciphers_check(struct err *e);

/* Return whether IPv4 or IPv6 forwarding is enabled in this thread's namespace. They are cheap. */
bool net_forwards(void);
bool net_forwards6(void);

/*
 * Lists the subnets that a pool must not overlap: those of the host's routes and addresses, except
 * for default routes, the loopback and this daemon's bridges. The caller frees *ret. A private
 * range with more than LIMIT_HOST_ROUTES routes is listed as a whole. Outside the private ranges,
 * only that many routes are listed.
 */
int net_host_subnets(const struct net_host *h, struct net_prefix **ret, size_t *ret_n,
		     struct err *e);
/*
 * Lists the addresses and routes of this network namespace, including those of our bridges, but no
 * default routes. A family with more than LIMIT_NODE_ROUTES gets fewer, wider subnets. The caller
 * frees *ret.
 */
int net_routed_subnets(struct net_prefix **ret, size_t *ret_n, struct err *e);

/* A bridge that Shoal did not create. It has one entry, plus one for each of its addresses. */
struct net_foreign {
	char bridge[NET_IFNAME_MAX];
	struct net_ip ip; /* family 0 in the bridge's first entry */
};
struct net_foreigns {
	struct net_foreign *v;
	size_t n;
};
/* Lists the foreign bridges. The caller frees ret->v. */
int net_foreign_bridges(const struct net_host *h, struct net_foreigns *ret, struct err *e);

struct net_ips {
	struct net_ip *v;
	size_t n;
};
/* Lists the addresses in a namespace (-1: the thread's). The caller frees ret->v. */
int net_addresses(int netns_fd, struct net_ips *ret, struct err *e);

/* An address of the host, and the interface that has it. */
struct net_link_address {
	struct net_ip ip;
	int index;
	char device[NET_IFNAME_MAX];
};

struct net_link_addresses {
	struct net_link_address *v;
	size_t n;
};
/*
 * Lists the addresses of this thread's namespace, except those of the loopback and of dummy links.
 * The caller frees ret->v.
 */
int net_link_addresses(struct net_link_addresses *ret, struct err *e);

/*
 * Likewise, but only those at which other hosts can reach this one: not link-local ones, nor those
 * of containers' bridges. Also gets the name of the default route's interface, or "".
 */
int net_external_addresses(struct net_link_addresses *ret, char ret_uplink[NET_IFNAME_MAX],
			   struct err *e);

/*
 * Returns whether the conntrack table is at least 90% full in this thread's namespace. It is cheap.
 */
bool net_is_crowded(void);
/* Returns whether the kernel supports IPv6. It is cheap. */
bool net_has_ipv6(void);

/* Gets the MTU in bytes of the interface that has `ip`, or of the default route's for family 0. */
int net_uplink_mtu(const struct net_host *h, const struct net_ip *ip, unsigned *ret, struct err *e);

/* Gets the name of the default route's interface, or "" if there is none. */
int net_uplink_name(const struct net_host *h, char ret[NET_IFNAME_MAX], struct err *e);

/*
 * Resolves `text`, the host part of a flag such as --advertise-addr. An address is returned as it
 * is. An interface name gives that interface's only IPv4 address, or else its only IPv6 address.
 * NULL or "" does the same over all interfaces that are up, except the loopback and those of Shoal
 * or Docker.
 *
 * Returns -EADDRNOTAVAIL if there is no address, -EINVAL for an unknown interface, and -ENOTUNIQ if
 * there are several addresses. The message then lists them and suggests `flag`.
 */
int net_local_address(const struct net_host *h, const char *text, const char *flag,
		      struct net_ip *ret, struct err *e);
