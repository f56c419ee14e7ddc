/*
 * The pools from which a swarm's networks get the subnets that nobody has named. Pure; `swarm init`
 * checks them, and the allocator chooses from them.
 */
#pragma once

#include "base/addr.h"
#include "base/limits/network.h"
#include "model/swarm/cluster.h"

/* Those of one family. */
struct default_pools {
	struct net_prefix v[LIMIT_DEFAULT_POOLS];
	size_t n;    /* never 0 */
	uint8_t len; /* bits of a subnet's prefix */
};

/*
 * Where the swarm (may be NULL) was given none of this family, it has 10.0.0.0/8, and a unique
 * local /48 (RFC 4193) that is derived from its id.
 */
void default_pools_of(const struct cluster *c, uint8_t family, struct default_pools *ret);
/* Whether each is a prefix with room for a subnet; `subnet_size` as in struct cluster. -EINVAL. */
int default_pools_check(const struct strs *pools, uint32_t subnet_size, struct err *e);
