/*
 * Leads a container's incoming connections to its relay of the PROXY protocol, by a rule in its own
 * namespace. Called by the agent, on the pool; the relay is the shim's (runtime/container/relay).
 */
#pragma once

#include "model/host/proxy.h"

/* For TCP that comes in by `ifname`, instead of any interface before. Connections stay as they are.
 */
int net_proxy_redirect(int netns_fd, const char *ifname, const struct proxy_ports *ports,
		       struct err *e);
