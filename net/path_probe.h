/*
 * Tests the last hop of the HTTP proxy's path to a task (net/balance/path.h).
 *
 * The path ends at the task's gateway endpoint. An application that binds to its host name listens
 * on its address in an overlay network instead, so the probe extends the path to that address, with
 * rules in the task's own namespace. The call blocks, so run it on the thread pool.
 */
#pragma once

#include "net/bridge/sockets.h"

enum net_path_state {
	NET_PATH_SILENT,        /* the task listens nowhere, or only on other loopback ports */
	NET_PATH_OTHER_PORT,    /* it listens only on other ports */
	NET_PATH_OTHER_ADDRESS, /* it listens on the port, but only on loopback or IPv6 addresses */
	NET_PATH_OPEN,
};

struct net_path_probe {
	struct net_ip gateway; /* the source of the proxy's connections */
	struct net_ip ip;      /* the task's gateway endpoint */
	uint16_t port;
	/*
	 * Without a visible listener, try a connection. That finds applications behind another
	 * runtime's network stack, or behind NAT rules of their own.
	 */
	bool connects;

	enum net_path_state state;
	struct net_socket listener; /* the one that `state` is about */
};

/* Sets the last two members. Fails if the sockets cannot be listed. */
int net_path_probe(int host_netns_fd, int netns_fd, struct net_path_probe *p, struct err *e);
