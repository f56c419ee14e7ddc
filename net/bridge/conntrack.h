/*
 * Lists and deletes connection tracking entries.
 *
 * All packets of a flow go where its first packet went, even after the rules change. A UDP flow
 * never closes, so code that redirects a port must delete the port's entries. These functions act
 * on the calling thread's namespace. Internal to net.
 */
#pragma once

#include "net/bridge/publish.h"

struct flow {
	enum net_port_protocol protocol;
	struct net_ip from;         /* the original source */
	struct net_ip original_dst; /* the original destination */
	uint16_t port;
	struct net_ip end; /* the destination after NAT */
	uint16_t end_port;
	bool snat, dnat; /* NAT has changed the source, or the destination */
	bool answered;
	bool ended; /* a TCP connection that is closing or closed */
};

/* Calls `fn` for each TCP, UDP and SCTP flow, and deletes those for which it returns true. */
int conntrack_each(bool (*fn)(void *arg, const struct flow *f), void *arg, struct err *e);

/*
 * Returns whether the flow is "movable": a UDP flow or an unanswered connection attempt. Once its
 * entry is deleted, it can continue with another destination.
 */
static inline bool flow_is_movable(const struct flow *f)
{
	return f->protocol == NET_PORT_UDP || !f->answered;
}

/*
 * Like conntrack_each(), but much faster on a busy host, because it may skip all flows except the
 * unanswered ones and the UDP flows of the families in `udp` (IPv4, IPv6). It may report a flow
 * twice.
 */
int conntrack_each_movable(const bool udp[2], bool (*fn)(void *arg, const struct flow *f),
			   void *arg, struct err *e);

/* Deletes the movable flows from and to the addresses. */
int conntrack_forget_addresses(const struct net_ip *ips, size_t n, struct err *e);

/* Deletes the flows to the UDP ports in `v`. */
int conntrack_forget(const struct net_port *v, size_t n, struct err *e);

/* Ports by their host port, so that the cost of matching a flow does not grow with a range. */
struct port_lookup {
	struct net_port *v; /* a sorted copy, which the caller frees */
	size_t n;
};
struct port_lookup port_lookup_of(const struct net_port *v, size_t n);
/* Returns the next port after `after`, or the first if it is NULL, with the flow's port and
 * protocol. */
const struct net_port *port_lookup_next(const struct port_lookup *l, const struct flow *f,
					const struct net_port *after);
