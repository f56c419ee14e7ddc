/*
 * The addresses of clouds' metadata services. See metadata_addr.h.
 */
#include "base/metadata_addr.h"

#include "base/mem.h"

static const struct net_prefix ranges[] = {
	{{AF_INET, {169, 254}}, 16},
	{{AF_INET, {100, 100, 100, 200}}, 32},                                  /* Alibaba Cloud */
	{{AF_INET, {168, 63, 129, 16}}, 32},                                    /* Azure */
	{{AF_INET, {192, 0, 0, 192}}, 32},                                      /* Oracle */
	{{AF_INET6, {0xfd, 0x00, 0x0e, 0xc2}}, 112},                            /* AWS */
	{{AF_INET6, {0xfd, 0x20, 0x00, 0xce, [14] = 0x02, 0x54}}, 128},         /* Google Cloud */
	{{AF_INET6, {0xfd, 0x00, 0x00, 0xc1, [12] = 169, 254, 169, 254}}, 128}, /* Oracle */
	{{AF_INET6, {0xfd, 0x00, 169, 254, 169, 254, [15] = 0x01}}, 128},       /* Akamai */
	{{AF_INET6, {0xfd, 0x00, 0x00, 0x42, [15] = 0x42}}, 128},               /* Scaleway */
};

const struct net_prefix *metadata_range(size_t i)
{
	return i < ARRAY_LEN(ranges) ? &ranges[i] : NULL;
}

bool net_prefix_is_metadata(const struct net_prefix *p)
{
	for (size_t i = 0; i < ARRAY_LEN(ranges); i++)
		if (p->len >= ranges[i].len && net_prefix_contains(&ranges[i], &p->ip))
			return true;
	return false;
}

bool net_ip_is_metadata(const struct net_ip *ip)
{
	return net_prefix_is_metadata(&(struct net_prefix){*ip, UINT8_MAX});
}
