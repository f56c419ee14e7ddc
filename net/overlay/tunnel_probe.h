/*
 * The packets with which nodes test their tunnels.
 *
 * A probe is a VXLAN packet with the highest VNI, from a tunnel's source port to the data path
 * port. Firewalls therefore treat it like overlay traffic, and containers cannot send one. It is
 * received through a raw socket, which gets a copy after the host's firewall has accepted it, and
 * works whether or not an overlay has bound the port.
 *
 * The kernel clones every UDP packet for a raw socket at the packet's address, before the socket's
 * filter can reject it. The tunnel filter (tunnel_filter.h) therefore *diverts* IPv4 probes to an
 * address that no other packet has. A second socket receives them there, and the first is *muted*.
 */
#pragma once

#include "base/limits/ids.h"
#include "net/overlay/overlay.h"

#define TUNNEL_PROBE_VNI 0xffffff00u /* with the reserved byte that follows it */
/* The address of diverted probes. Only a multicast address can be bound without being assigned. */
#define TUNNEL_PROBE_DIVERTED (&(const struct net_ip){AF_INET, {239, 255, 115, 104}})

struct tunnel_probe {
	char from[ID_CLUSTER_LEN + 1], to[ID_CLUSTER_LEN + 1]; /* node IDs */
	struct net_ip from_ip; /* the sender's data path address, to which a response goes */
	struct net_ip source;  /* of the IP header; set only by tunnel_probe_receive() */
	struct net_ip
		unknown; /* in a response: the request's source, if the node would refuse it */
	bool response;
	unsigned size; /* bytes with the IP header; 0 for the smallest packet */
};

/*
 * Returns a non-blocking socket for the probes to `node` at the local address `ip`, or -errno. With
 * `encrypted`, the socket is in the transit namespace.
 */
int tunnel_probe_open(const struct net_host *h, const char *node, const struct net_ip *ip,
		      bool encrypted, struct err *e);
/* Sends a probe without blocking. A failure counts as a lost packet. */
void tunnel_probe_send(const struct net_host *h, int fd, const struct net_ip *to,
		       const struct tunnel_probe *p);
/* Receives a probe without blocking. Returns 0, -EBADMSG, or -EAGAIN if there is none. */
int tunnel_probe_receive(int fd, uint8_t family, struct tunnel_probe *ret);
/* Parses what a raw socket has received. Returns 0 or -EBADMSG. */
int tunnel_probe_parse(const uint8_t *bytes, size_t n, uint8_t family, struct tunnel_probe *ret);

struct tunnel_usage {
	unsigned mtu;     /* the largest */
	uint64_t packets; /* that the tunnels have tried to send */
};

/* Adds an overlay's tunnel to `u`, unless it is missing. */
void tunnel_usage_add(const struct net_host *h, const char *id, struct tunnel_usage *u);
