/*
 * Default address pools.
 *
 * Swarm networks that specify no subnet get one from these pools. `swarm init` validates them, and
 * the allocator chooses from them.
 */
#pragma once

#include "base/addr.h"
#include "base/limits/network/network.h"
#include "model/swarm/cluster.h"

/* The pools of one address family. */
struct default_pools {
	struct net_prefix v[LIMIT_DEFAULT_POOLS];
	size_t n;    /* never 0 */
	uint8_t len; /* prefix length of the subnets */
};

/*
 * Gets the swarm's pools for `family`. `c` may be NULL. If none are configured, IPv4 uses
 * 10.0.0.0/8, and IPv6 a unique local /48 (RFC 4193) that is derived from the swarm's ID.
 */
void default_pools_of(const struct cluster *c, uint8_t family, struct default_pools *ret);
/*
 * Checks that each pool is a prefix large enough for one subnet. `subnet_size` is as in struct
 * cluster. Returns 0 or -EINVAL.
 */
int default_pools_check(const struct strs *pools, uint32_t subnet_size, struct err *e);
