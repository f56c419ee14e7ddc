/*
 * What this host's network is and can: kernel features, routes in use, the MTU of the uplink, the
 * address to advertise. Read-only for the host: features are tried in a throw-away namespace.
 * Called by the agent (info's warnings, pools that do not overlap) and by swarm init and join.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"
#include "net/kernel/host.h"

/* Only what is used: trying a feature loads its modules. */
struct net_features {
	bool bridge, veth, vxlan;
	bool nftables; /* tables, sets, nat with masquerade and dnat */
	bool conntrack;
	bool ipv6;
	bool ip_forward; /* on in the host's namespace now */
};

/* Takes some tens of milliseconds. Loads modules where the kernel does so on demand. */
int net_features_probe(const struct net_host *h, struct net_features *ret, struct err *e);

/* Whether this thread's network namespace forwards IPv4 now. Quick. */
bool net_forwards(void);
bool net_forwards6(void);

/* A line for `info`'s warnings, or NULL when there is none left: call with i = 0, 1, ... */
const char *net_features_warning(const struct net_features *f, unsigned i);

/*
 * The subnets that this host routes or has addresses in (no default routes, no loopback, and no
 * routes by this daemon's own bridges): a pool must overlap with none. Free the array. A private
 * range with more than LIMIT_HOST_ROUTES routes is among them as a whole; of routes to elsewhere,
 * only that many are.
 */
int net_host_subnets(const struct net_host *h, struct net_prefix **ret, size_t *ret_n,
		     struct err *e);

/* The bridges that others have made: an entry for each, and one more for each of its addresses. */
struct net_foreign {
	char bridge[NET_IFNAME_MAX];
	struct net_ip ip; /* family 0 in the first */
};
struct net_foreigns {
	struct net_foreign *v;
	size_t n;
};
/* Free ret->v. */
int net_foreign_bridges(const struct net_host *h, struct net_foreigns *ret, struct err *e);

struct net_ips {
	struct net_ip *v;
	size_t n;
};
bool net_ips_have(const struct net_ips *ips, const struct net_ip *ip);
/* The addresses of a namespace (-1: the thread's); free ret->v. */
int net_addresses(int netns_fd, struct net_ips *ret, struct err *e);
/* Whether this thread's namespace tracks nine tenths of the connections that it may. Quick. */
bool net_is_crowded(void);
/* Whether the kernel has IPv6. Quick. */
bool net_has_ipv6(void);

/* The MTU of the interface that holds `ip` (family 0: of the default route), in bytes. */
int net_uplink_mtu(const struct net_host *h, const struct net_ip *ip, unsigned *ret, struct err *e);

/* The interface of the default route; "" when there is none. */
int net_uplink_name(const struct net_host *h, char ret[NET_IFNAME_MAX], struct err *e);

/*
 * `text` is an address or an interface's name, as in --advertise-addr without port: gives the
 * address (of an interface, its only IPv4 one, else its only IPv6 one). With text NULL or "": the
 * only address of the only interface that is up and neither loopback nor made by Shoal or Docker.
 * -EADDRNOTAVAIL: none. -EINVAL: unknown interface. -ENOTUNIQ: several, and the sentence lists
 * them and names `flag` ("--advertise-addr") as the way to choose.
 */
int net_local_address(const struct net_host *h, const char *text, const char *flag,
		      struct net_ip *ret, struct err *e);
