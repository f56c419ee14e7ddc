/*
 * Compares the kernel's network state with the expected state.
 *
 * The agent uses these read-only checks for `shoal network trace`.
 */
#pragma once

#include "net/balance/balance.h"

/* Returns the MTU of the VXLAN device in an overlay's namespace, or 0 if it is missing or down. */
unsigned net_inspect_tunnel(int netns_fd);
/* Returns the value of a sysctl under /proc/sys/net in the namespace, or -errno. */
int net_inspect_sysctl(int netns_fd, const char *path);
/* Gets the name of the interface that has the address; "" for none, the loopback or a dummy. */
void net_inspect_device(int netns_fd, const struct net_ip *ip, char ret[NET_IFNAME_MAX]);

/*
 * Checks the load balancer's maps that a new connection would use in the namespace `netns_fd`. If
 * `port` is NULL, the connection goes to the service's virtual IP. Otherwise it goes to that
 * routing mesh port on the host address `at`, or comes from another node if `at` is NULL. Returns
 * -ESTALE and describes the first mismatch.
 */
int net_inspect_service(const struct net_host *h, int netns_fd, const struct net_service *s,
			const struct net_service_port *port, const struct net_ip *at,
			struct err *e);
/* Returns -ESTALE if the mesh's namespace `netns_fd` maps the pair address to no node. */
int net_inspect_pair(const struct net_host *h, int netns_fd, const struct net_ip *pair,
		     struct err *e);
