/*
 * Published ports of containers.
 *
 * DNAT rules in the daemon's nftables table forward a host port to a container. Ports are map
 * elements, so the cost per packet does not depend on their number. They work over IPv4 and IPv6,
 * also from the host itself and on its loopback addresses. The caller also reserves each port with
 * a socket, so that no other process can bind it.
 */
#pragma once

#include "base/addr.h"
#include "net/kernel/host.h"

enum net_port_protocol { NET_PORT_TCP, NET_PORT_UDP, NET_PORT_SCTP };
/* Returns "tcp", "udp" or "sctp". */
const char *net_port_protocol_name(enum net_port_protocol protocol);

/* A published port in one address family. A dual-stack port needs two of these. */
struct net_port {
	enum net_port_protocol protocol;
	/*
	 * Family 0 means all IPv4 addresses of the host, and NET_PORT_ANY6 all its IPv6 addresses.
	 */
	struct net_ip host_ip;
	/* In a rule, 0 means no NAT: the container's port is opened for direct routing. */
	uint16_t host_port;
	struct net_ip to; /* the container's address */
	uint16_t to_port;
	/*
	 * If set, this is no port, and only `to` applies: the container is also attached to this
	 * subnet, and would not reply to a client there through the host. Such clients appear as
	 * its gateway. The subnets of one container must not overlap.
	 */
	struct net_prefix attached;
};

#define NET_PORT_ANY6 ((struct net_ip){.family = AF_INET6})
#define NET_PORT_LOOPBACK6 ((struct net_ip){.family = AF_INET6, .b[15] = 1})
#define NET_PORT_LOOPBACK4 ((struct net_ip){.family = AF_INET, .b = {127, 0, 0, 1}})

/* Returns whether the port is published on all host addresses of its family. */
static inline bool net_port_is_everywhere(const struct net_port *p)
{
	return !p->host_ip.family || net_ip_equal(&p->host_ip, &NET_PORT_ANY6);
}

/*
 * Reserves the port until the caller closes *ret_fd, which is -1 if the kernel has no SCTP sockets.
 * If host_port is 0, picks a free port and stores it there. Returns -EADDRINUSE with Docker's
 * message, or -EAFNOSUPPORT if the kernel has no IPv6. Does not block.
 */
int net_port_hold(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e);
/* Likewise for a port that is published already, whose address the host may lack for now. */
int net_port_hold_again(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e);

/*
 * After -EADDRINUSE, appends the process that uses the port to the message in `e`, if it is found
 * within LIMIT_PORT_USER_STEPS. Scans /proc, so call it on the thread pool. Returns whether that is
 * this process.
 */
bool net_port_name_user(const struct net_host *h, const struct net_port *p, struct err *e);

/*
 * Add and remove the forwarding rules for the ports. `bridge` is the existing device through which
 * the containers are reached. Both are idempotent.
 */
int net_ports_add(const struct net_host *h, const char *bridge, const struct net_port *v, size_t n,
		  struct err *e);
int net_ports_remove(const struct net_host *h, const struct net_port *v, size_t n, struct err *e);

/*
 * Deletes the UDP flows and connection attempts from and to the addresses of containers.
 * Call it once their endpoints are gone. A flow that a container began would otherwise keep
 * capturing its peer's datagrams to a published port.
 */
int net_flows_forget(const struct net_host *h, const struct net_ip *ips, size_t n, struct err *e);
