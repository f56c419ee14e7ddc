/*
 * Ports of the host over IPv6 for containers that have only IPv4. The kernel does not translate
 * between the two, so TCP connections and UDP datagrams are relayed here, from the socket that
 * holds the port. For the loop; nothing blocks. Called by the agent.
 */
#pragma once

#include "net/bridge/publish.h"

struct net_relay6to4_set; /* all of a daemon: they share the bounds, and one descriptor */
struct net_relay6to4;     /* one port */

struct net_relay6to4_target {
	struct net_ip ip;
	char device[NET_IFNAME_MAX]; /* by which alone it is dialled */
};

/* Asked for each connection and datagram. False: the container has no address now. */
typedef bool net_relay6to4_find(void *arg, struct net_relay6to4_target *ret);

int net_relay6to4_set_new(struct net_relay6to4_set **ret, struct err *e);
/* After all were ended; cuts off what is left of their connections. */
void net_relay6to4_set_free(struct net_relay6to4_set *all);
/* Readable when a turn has something to do. */
int net_relay6to4_set_fd(const struct net_relay6to4_set *all);
/* Does a bounded amount of work. */
void net_relay6to4_set_turn(struct net_relay6to4_set *all);

/* `fd` is of net_port_hold() for TCP or UDP, and lent until the end. */
int net_relay6to4_begin(struct net_relay6to4_set *all, int fd, const struct net_port *port,
			net_relay6to4_find *find, void *arg, struct net_relay6to4 **ret,
			struct err *e);
/* What the container has sent is still passed on, while its clients take it. `x` may be NULL. */
void net_relay6to4_end(struct net_relay6to4 *x);
