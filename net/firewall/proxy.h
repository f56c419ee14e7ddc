/*
 * Redirects a container's incoming connections to its PROXY protocol relay.
 *
 * The rule is in the container's own namespace, and the relay runs in the shim
 * (runtime/container/relay). The agent calls this on the thread pool.
 */
#pragma once

#include "model/host/proxy.h"

/*
 * Redirects TCP that arrives on `ifname` for `ports`, or for all ports if the list is empty.
 * Replaces any earlier rule. Established connections are not affected.
 */
int net_proxy_redirect(int netns_fd, const char *ifname, const struct proxy_ports *ports,
		       struct err *e);
