/*
 * Published ports: what comes to a port of the host goes on to a container, by the nftables table
 * of this daemon (maps in the host's namespace, so their number costs nothing a packet). IPv4 and
 * IPv6; also from the host itself and by its loopback address. Who publishes holds the port with a
 * socket of its own, so that nobody else on the host takes it. Called by the agent.
 */
#pragma once

#include "base/addr.h"
#include "net/kernel/host.h"

enum net_port_protocol { NET_PORT_TCP, NET_PORT_UDP, NET_PORT_SCTP };
/* "tcp", "udp" or "sctp". */
const char *net_port_protocol_name(enum net_port_protocol protocol);

/* Of one family: a port that answers over both is two of these. */
struct net_port {
	enum net_port_protocol protocol;
	struct net_ip
		host_ip; /* family 0: all IPv4 addresses of the host; NET_PORT_ANY6: all of IPv6 */
	/* 0 in rules: nothing is translated, and the container's port is open to whoever may route
	 * to it */
	uint16_t host_port;
	struct net_ip to; /* of the container */
	uint16_t to_port;
};

#define NET_PORT_ANY6 ((struct net_ip){.family = AF_INET6})

/* Whether it is on all of the host's addresses of its family. */
static inline bool net_port_is_everywhere(const struct net_port *p)
{
	return !p->host_ip.family || net_ip_equal(&p->host_ip, &NET_PORT_ANY6);
}

/*
 * Takes the port for as long as the descriptor lives: *ret_fd is to be closed, -1 where the kernel
 * has no such sockets (SCTP). host_port 0: a free one is chosen and filled in. -EADDRINUSE with
 * docker's sentence. -EAFNOSUPPORT: the kernel has no IPv6. Does not block.
 */
int net_port_hold(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e);

/*
 * After -EADDRINUSE: adds to the sentence in `e` which program has the port, if that is found
 * within LIMIT_PORT_USER_STEPS. It reads /proc, so it belongs on the pool.
 */
void net_port_name_user(const struct net_host *h, const struct net_port *p, struct err *e);

/*
 * Makes and ends the forwarding of these. `bridge` is the device by which they are reached, of a
 * network that stands. Done already, or gone already, is 0.
 */
int net_ports_add(const struct net_host *h, const char *bridge, const struct net_port *v, size_t n,
		  struct err *e);
int net_ports_remove(const struct net_host *h, const struct net_port *v, size_t n, struct err *e);
