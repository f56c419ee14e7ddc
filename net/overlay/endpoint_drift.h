/*
 * Checks the endpoints of one network for drift. See net/kernel/drift.h.
 *
 * Only the host's side of a veth pair is checked. What is inside a container belongs to the
 * container, which may change its addresses and routes, as VPN clients do.
 */
#pragma once

#include "base/id.h"
#include "base/limits/ids.h"
#include "net/kernel/drift.h"
#include "net/overlay/endpoint.h"

struct net_endpoint_state {
	char id[ID_HOST_LEN + 1];
	char container[ID_HOST_LEN + 1]; /* for messages */
	int netns_fd;                    /* the container's; only for macvlan and ipvlan */
	bool isolated, hairpin;          /* as in struct net_endpoint */
	bool recreate; /* result: its devices are gone, and the caller must create them again */
};

/*
 * Checks and repairs the endpoints, and sorts `v`. `mtu` is what their ports must have. If it is 0,
 * they need at least that of the bridge. Does nothing while the bridge is missing.
 */
int net_endpoints_check(const struct net_host *h, const struct net_segment *s, unsigned mtu,
			struct net_endpoint_state *v, size_t n, struct net_drift *d, struct err *e);
