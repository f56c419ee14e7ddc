/*
 * Selection and validation of the default address pools. See default_pools.h.
 */
#include "model/allocation/default_pools.h"

#include <errno.h>
#include <string.h>

#include "base/crypt/crypto.h"
#include "base/limits/network/network.h"

#define ULA_ID_BYTES 5

static uint8_t pools_subnet_len(uint8_t family, uint32_t subnet_size)
{
	if (family == AF_INET6)
		return 64;
	return subnet_size && subnet_size <= 32 ? (uint8_t)subnet_size : 24;
}

/*
 * Private networks usually begin at the low end of 10.0.0.0/8, and those behind a default route or
 * on a future node are unknown, so the high end comes first. The last two serve hosts with a route
 * to all of 10.0.0.0/8. They avoid the subnets that local bridges take first.
 */
static const struct net_prefix built_in_ipv4[] = {
	{{AF_INET, {10, 248}}, 13},
	{{AF_INET, {10}}, 8},
	{{AF_INET, {172, 16}}, 16},
	{{AF_INET, {192, 168, 128}}, 17},
};

static struct net_prefix pool_unique_local(const char *cluster)
{
	struct net_prefix ula = {.ip = {AF_INET6, {0xfd}}, .len = 48};
	uint8_t hash[SHA256_LEN];

	crypto_sha256(cluster, strlen(cluster), hash);
	memcpy(ula.ip.b + 1, hash, ULA_ID_BYTES);
	return ula;
}

void default_pools_of(const struct cluster *c, uint8_t family, struct default_pools *ret)
{
	struct net_prefix p;

	ret->n = 0;
	ret->len = pools_subnet_len(family, c ? c->subnet_size : 0);
	for (size_t i = 0; c && i < c->default_pools.n && ret->n < LIMIT_DEFAULT_POOLS; i++)
		if (net_prefix_parse(c->default_pools.v[i], &p) == 0 && p.ip.family == family)
			ret->v[ret->n++] = net_prefix_subnet(&p);
	if (!ret->n && family == AF_INET6)
		ret->v[ret->n++] = pool_unique_local(c ? c->o.id : "");
	ret->reserved = ret->n > 0;
	for (size_t i = 0; !ret->reserved && i < ARRAY_LEN(built_in_ipv4); i++)
		ret->v[ret->n++] = built_in_ipv4[i];
}

const struct net_prefix *default_pools_find(const struct default_pools *pools,
					    const struct net_prefix *subnet)
{
	for (size_t i = 0; i < pools->n; i++)
		if (net_prefix_overlap(&pools->v[i], subnet))
			return &pools->v[i];
	return NULL;
}

int default_pools_check(const struct strs *pools, uint32_t subnet_size, struct err *e)
{
	struct net_prefix p;

	if (pools->n > LIMIT_DEFAULT_POOLS)
		return err_set(e, -EINVAL,
			       "more than %d default address pools: use fewer, larger ones",
			       LIMIT_DEFAULT_POOLS);
	STRS_EACH (text, pools) {
		if (net_prefix_parse(text, &p) < 0)
			return err_set(e, -EINVAL,
				       "invalid default address pool \"%.60s\": write it as "
				       "10.20.0.0/16 or fd00:20::/48",
				       text);
		if (p.len > pools_subnet_len(p.ip.family, subnet_size))
			return err_set(e, -EINVAL,
				       "the default address pool %s is too small for a /%u subnet: "
				       "use a larger one",
				       text, pools_subnet_len(p.ip.family, subnet_size));
	}
	return 0;
}
