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
	struct net_ip from;  /* the original source */
	struct net_ip asked; /* the original destination */
	uint16_t port;
	struct net_ip end; /* the destination after NAT */
	bool snat, dnat;   /* NAT has changed the source, or the destination */
	bool answered;
	bool ended; /* a TCP connection that is closing or closed */
};

/* Calls `fn` for each TCP, UDP and SCTP flow, and deletes those for which it returns true. */
int conntrack_each(bool (*fn)(void *arg, const struct flow *f), void *arg, struct err *e);

/* Deletes the UDP flows and the unanswered connection attempts from and to an address. */
int conntrack_forget_address(struct net_ip ip, struct err *e);

/* Deletes the flows to the UDP ports in `v`. */
int conntrack_forget(const struct net_port *v, size_t n, struct err *e);
