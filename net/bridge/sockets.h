/*
 * Lists the sockets in a network namespace.
 *
 * Used to name the process that has a port, to see whether a task is listening yet, and by `shoal
 * network trace`.
 */
#pragma once

#include "net/bridge/publish.h"

struct net_socket {
	struct net_ip ip; /* all zeros: the wildcard address */
	uint16_t port;
	bool listens; /* not connected to a peer */
	unsigned long inode;
};

/*
 * Calls `fn` for each TCP or UDP socket in a namespace (-1: the thread's) until it returns false.
 * Listening TCP sockets come first.
 */
int net_sockets_each(int netns_fd, enum net_port_protocol protocol, uint8_t family,
		     bool (*fn)(void *arg, const struct net_socket *s), void *arg);

static inline bool net_socket_is_everywhere(const struct net_socket *s)
{
	return net_ip_equal(&s->ip, &(struct net_ip){.family = s->ip.family});
}

/*
 * Calls `fn` for each listening TCP socket, possibly twice. An IPv6 socket that accepts IPv4 is
 * given with its IPv4 address. Unlike /proc/net, this does not scan all of the host's connections,
 * but it fails on kernels without tcp_diag.
 */
int net_listeners_each(int netns_fd, void (*fn)(void *arg, const struct net_socket *s), void *arg,
		       struct err *e);

/* A bitmap of ports. */
struct net_listeners {
	uint8_t bits[(UINT16_MAX + 1) / 8];
};

/*
 * Adds the ports that net_listeners_each() finds to `ret`, except those of loopback addresses. If
 * `at` is set, it also omits those that are bound to another IPv4 address. `at` may be NULL.
 */
int net_listeners(int netns_fd, const struct net_ip *at, struct net_listeners *ret, struct err *e);

static inline bool net_listeners_have(const struct net_listeners *l, uint16_t port)
{
	return l->bits[port / 8] & 1u << port % 8;
}

static inline void net_listeners_set(struct net_listeners *l, uint16_t port, bool listens)
{
	l->bits[port / 8] &= (uint8_t) ~(1u << port % 8);
	l->bits[port / 8] |= (uint8_t)((unsigned)listens << port % 8);
}
