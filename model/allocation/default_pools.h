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
	/* the operator or a hash has chosen them, so a route to a whole pool is no conflict */
	bool reserved;
};

/*
 * Gets the swarm's pools for `family`, in order of preference. `c` may be NULL. If none are
 * configured, IPv4 uses 10.0.0.0/8 and two other private ranges, and IPv6 a unique local /48 (RFC
 * 4193) that is derived from the swarm's ID.
 */
void default_pools_of(const struct cluster *c, uint8_t family, struct default_pools *ret);
/* Returns the first of the pools that overlaps `subnet`, or NULL. */
const struct net_prefix *default_pools_find(const struct default_pools *pools,
					    const struct net_prefix *subnet);
/*
 * Checks that each pool is a prefix large enough for one subnet. `subnet_size` is as in struct
 * cluster. Returns 0 or -EINVAL.
 */
int default_pools_check(const struct strs *pools, uint32_t subnet_size, struct err *e);
