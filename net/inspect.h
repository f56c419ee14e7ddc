/*
 * Compares the kernel's network state with the expected state.
 *
 * The agent uses these read-only checks for `shoal network trace`.
 */
#pragma once

#include "net/balance/balance.h"

struct net_inspection {
	bool forwards;        /* IP forwarding is on for the requested family */
	int flows, flows_max; /* conntrack entries and their limit; negative: unknown */
	unsigned mtu;         /* of the overlay's VXLAN device; 0: missing or down */
};
/* Reads the state of the network namespace `netns_fd` for one address family. */
int net_inspect(int netns_fd, uint8_t family, struct net_inspection *ret, struct err *e);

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
