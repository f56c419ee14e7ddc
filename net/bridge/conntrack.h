/*
 * What the kernel remembers of connections: a client's packets keep going where the first one went,
 * also when the rules have changed since. UDP has no end that would tell, so whoever changes where
 * a port leads makes the kernel forget. Internal to net; all of it in the thread's namespace.
 */
#pragma once

#include "net/bridge/publish.h"

struct flow {
	enum net_port_protocol protocol;
	struct net_ip asked; /* where the client sends it */
	uint16_t port;
	struct net_ip end; /* where it arrives */
	bool answered;
	bool ended; /* a TCP connection that is closing */
};

/* Calls `fn` with each flow of TCP, UDP and SCTP, and forgets those for which it says true. */
int conntrack_each(bool (*fn)(void *arg, const struct flow *f), void *arg, struct err *e);

/* Forgets what goes to the UDP ports among these. */
int conntrack_forget(const struct net_port *v, size_t n, struct err *e);
