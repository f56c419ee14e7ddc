/*
 * Combines all checks of one network's kernel state. See agent/network/state/network_drift.h.
 */
#pragma once

#include "agent/network/state/network_drift.h"

/*
 * Returns the check of a network's devices and endpoints, or NULL if they are not set up now. `net`
 * may be the routing mesh. The network "host" stands for what all networks share, such as IP
 * forwarding.
 */
struct net_check *network_check_new(struct engine_network_live *net);
