/*
 * What the kernel really has, read back and held against what it was told. Nothing is changed.
 * Called by the agent for `network trace`.
 */
#pragma once

#include "net/balance/balance.h"

struct net_inspection {
	bool forwards;        /* packets of the family that was asked for */
	int flows, flows_max; /* of connection tracking; negative: not known */
	unsigned mtu;         /* of an overlay's tunnel; 0: there is none that is up */
};
int net_inspect(int netns_fd, uint8_t family, struct net_inspection *ret, struct err *e);

/*
 * Follows a new connection through the balancer's maps in a namespace: one to the service's virtual
 * address, or (`port` is not NULL) to that port of the mesh at the host's address `at`. Without
 * `at`, it comes from another node of the mesh. -ESTALE with the first difference.
 */
int net_inspect_service(const struct net_host *h, int netns_fd, const struct net_service *s,
			const struct net_service_port *port, const struct net_ip *at,
			struct err *e);
/* In the mesh's namespace: -ESTALE if that pair address leads to no node. */
int net_inspect_pair(const struct net_host *h, int netns_fd, const struct net_ip *pair,
		     struct err *e);
