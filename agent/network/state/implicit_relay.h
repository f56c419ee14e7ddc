/*
 * IPv6 for published ports that lead only to IPv4 addresses.
 *
 * Many clients resolve "localhost" to ::1. A port that names no host address therefore gets an
 * "implicit relay" (net/bridge/relay6to4.h), although nobody asked for IPv6. For the same reason it
 * never makes a request fail: it is left out if the port is in use, and it is closed when a
 * container or service needs the port.
 */
#pragma once

#include "agent/network/state/state.h"

/* What the relays of one kind of owner have in common. Both functions get the owner. */
struct implicit_relay_class {
	net_relay6to4_find *find;
	void (*yielded)(struct networks *nets, void *owner); /* after implicit_relay_yield() */
};

/*
 * Relays a TCP or UDP port on the IPv6 address port->host_ip. The caller must have reserved its
 * number on IPv4. If the class already has a relay with
 * that number, it passes to `owner` with its connections. Returns 0, -EOPNOTSUPP if the host has no
 * IPv6 or its settings forbid the relay, or another -errno.
 */
int implicit_relay_open(struct networks *nets, const struct net_port *port,
			const struct implicit_relay_class *class, void *owner, struct err *e);
/* Returns the port of the owner's relay with the protocol and number of `like`, or NULL. */
const struct net_port *implicit_relay_port(const struct networks *nets, const struct net_port *like,
					   const void *owner);
/* Closes that relay, if there is one. */
void implicit_relay_close(struct networks *nets, const struct net_port *like, const void *owner);
void implicit_relays_close(struct networks *nets, const struct implicit_relay_class *class);
/* Closes the relay that would keep `wanted` from being reserved, if there is one. */
void implicit_relay_yield(struct networks *nets, const struct net_port *wanted);
