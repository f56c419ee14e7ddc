/*
 * The sockets of a network namespace. For saying which program has a port, whether a task
 * listens yet, and for `network trace`.
 */
#pragma once

#include "net/bridge/publish.h"

struct net_socket {
	struct net_ip ip; /* all zeros: every address */
	uint16_t port;
	bool listens; /* it has no peer */
	unsigned long inode;
};

/*
 * Calls `fn` with each socket of TCP or UDP in a namespace (-1: the thread's) for as long as it
 * says true. Of TCP, those that listen come first.
 */
int net_sockets_each(int netns_fd, enum net_port_protocol protocol, uint8_t family,
		     bool (*fn)(void *arg, const struct net_socket *s), void *arg);

static inline bool net_socket_is_everywhere(const struct net_socket *s)
{
	return net_ip_equal(&s->ip, &(struct net_ip){.family = s->ip.family});
}

/* A bit for each port. */
struct net_listeners {
	uint8_t bits[(UINT16_MAX + 1) / 8];
};

/*
 * Adds the TCP ports on which a namespace listens. Unlike /proc/net, it does not go through all
 * connections of the host, but it fails on kernels without tcp_diag.
 */
int net_listeners(int netns_fd, struct net_listeners *ret, struct err *e);

static inline bool net_listeners_have(const struct net_listeners *l, uint16_t port)
{
	return l->bits[port / 8] & 1u << port % 8;
}
