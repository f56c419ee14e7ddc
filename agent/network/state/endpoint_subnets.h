/*
 * The subnets that a container reaches directly instead of through its default route.
 *
 * A published port must translate a client in one of them, or the reply would not pass the host.
 */
#pragma once

#include "agent/network/state/state.h"

/*
 * Gets the subnet of the `i`th of `n` endpoints in a family. Returns false if it has none, or if
 * that of another endpoint covers it, so the results never overlap.
 */
bool endpoints_subnet(struct net_ep *const *eps, size_t n, size_t i, uint8_t family,
		      struct net_prefix *ret);
