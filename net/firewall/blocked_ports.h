/*
 * Finds the host firewalls that block the HTTP proxy's ports, or a published port.
 *
 * A port is *blocked* if a chain certainly drops new connections to it from the public. A rule
 * that names the port for some clients, such as a CDN or a private network, shows that the port is
 * as open as intended. One that opens all ports to them, such as the other nodes, does not.
 *
 * It also finds the output chains that drop the proxy's connections to tasks (net/balance/path.h).
 */
#pragma once

#include "base/addr.h"
#include "base/err.h"
#include "net/kernel/host.h"

#define NET_LISTENER_PORTS 2

struct net_listener {
	struct net_ip ip; /* :: includes IPv4 */
	uint16_t ports[NET_LISTENER_PORTS];
	char mesh[NET_IFNAME_MAX]; /* the interface through which it connects to tasks */
	const char *paths;         /* the IPv4 range of their addresses */
};

/* Both are NULL if no port is blocked. The caller frees them. */
struct net_blocked {
	char *text;   /* such as "ufw drops connections to TCP ports 80 and 443" */
	char *remedy; /* a sentence with the commands that open them */
};

/* Examines the calling thread's namespace. It blocks while it runs nft and iptables. */
int net_ports_blocked(const struct net_listener *l, struct net_blocked *ret, struct err *e);

struct net_host_port {
	struct net_prefix on; /* the host's addresses; all of them if the family is 0 */
	const char *protocol; /* "tcp", "udp" or "sctp" */
	uint16_t port;
};

struct net_host_ports {
	struct net_host_port *v;
	size_t n;
};

struct net_closed_port {
	const char *text;     /* such as "ufw keeps port 80/tcp closed to other hosts" */
	const char *commands; /* such as "`ufw allow 80/tcp`"; NULL if it only may be closed */
};

/*
 * Like net_ports_blocked(), for published ports, which it sorts. It calls `found` once for each
 * number and protocol that an input chain blocks or may block, until that returns false.
 */
int net_ports_closed(struct net_host_ports *ports,
		     bool (*found)(void *arg, const struct net_closed_port *p), void *arg,
		     struct err *e);
