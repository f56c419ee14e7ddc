/*
 * Relays IPv6 published ports to containers that have only IPv4.
 *
 * The kernel cannot translate between the families, so TCP connections and UDP datagrams are
 * relayed in user space, from the socket that reserves the port. The agent runs this on the event
 * loop; nothing blocks.
 */
#pragma once

#include "net/bridge/publish.h"

struct net_relay6to4_set; /* all relays of a daemon, which share limits and one epoll descriptor */
struct net_relay6to4;     /* the relay of one port */

struct net_relay6to4_target {
	struct net_ip ip;
	char device[NET_IFNAME_MAX]; /* outgoing sockets are bound to this device */
};

/*
 * Looks up the target for each connection and datagram. `arrival` names the interface that it came
 * from. Returns false to refuse the client, or if the target has no address now.
 */
typedef bool net_relay6to4_find(void *arg, const char *arrival, struct net_relay6to4_target *ret);

int net_relay6to4_set_new(struct net_relay6to4_set **ret, struct err *e);
/* Frees the set and closes any connections that are still draining. End all relays first. */
void net_relay6to4_set_free(struct net_relay6to4_set *all);
/* Returns a descriptor that is readable when net_relay6to4_set_turn() has work to do. */
int net_relay6to4_set_fd(const struct net_relay6to4_set *all);
/* Handles pending events for about a millisecond at most. */
void net_relay6to4_set_turn(struct net_relay6to4_set *all);

/*
 * Starts relaying a TCP or UDP port. `fd` comes from net_port_hold(). The caller still owns it and
 * must keep it open until net_relay6to4_end().
 */
int net_relay6to4_begin(struct net_relay6to4_set *all, int fd, const struct net_port *port,
			net_relay6to4_find *find, void *arg, struct net_relay6to4 **ret,
			struct err *e);
/*
 * Stops the relay and releases `x`, which may be NULL. Data that the container has already sent is
 * still delivered, for as long as the clients keep reading.
 */
void net_relay6to4_end(struct net_relay6to4 *x);
