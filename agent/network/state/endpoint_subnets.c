/*
 * Lists the subnets of a sandbox's endpoints. See endpoint_subnets.h.
 */
#include "agent/network/state/endpoint_subnets.h"

bool endpoints_subnet(struct net_ep *const *eps, size_t n, size_t i, uint8_t family,
		      struct net_prefix *ret)
{
	const struct net_prefix *own = &eps[i]->ip[FAMILY_AT(family)];

	if (!own->ip.family)
		return false;
	for (size_t k = 0; k < n; k++) {
		const struct net_prefix *other = &eps[k]->ip[FAMILY_AT(family)];

		if (net_prefix_overlap(own, other) &&
		    (other->len < own->len || (other->len == own->len && k < i)))
			return false;
	}
	*ret = net_prefix_subnet(own);
	return true;
}
