/*
 * Applies the daemon's settings to local networks. See network_defaults.h.
 */
#include "agent/network/local/network_defaults.h"

#include <inttypes.h>
#include <string.h>

#include "agent/network/state/state.h"
#include "model/allocation/ipam.h"

const struct network_config *network_config_of(struct engine *engine)
{
	static const struct network_config none;

	return engine_config_of(engine)->network ? engine_config_of(engine)->network : &none;
}

int network_config_pool(const char *text, struct net_prefix *ret, uint8_t *ret_size, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	struct net_prefix base = {0};
	unsigned long size = 0;
	char *rest = copy, *part;
	bool sound = true;

	while (sound && (part = strsep(&rest, ","))) {
		if (strncmp(part, "size=", 5) == 0) {
			size = strtoul(part + 5, &part, 10);
			sound = !*part;
		} else {
			sound = strncmp(part, "base=", 5) == 0 &&
				net_prefix_parse(part + 5, &base) == 0;
		}
	}
	if (!sound || !base.len || size < base.len || size > net_ip_size(base.ip.family) * 8 - 2)
		return err_set(e, -EINVAL,
			       "invalid --default-address-pool \"%.100s\": expected a base subnet "
			       "and a prefix length that leaves room for containers, such as "
			       "base=10.10.0.0/16,size=24",
			       text);
	if (ipam_multicast_check(&base, e) < 0)
		return err_wrap(e, "invalid --default-address-pool");
	*ret = base;
	*ret_size = (uint8_t)size;
	return 0;
}

void network_config_options(const struct network_config *c, const char *driver,
			    struct strmap *options)
{
	STRS_EACH (text, &c->options) {
		auto_free char *copy = xstrdup(text);
		char *value = copy;
		const char *of = strsep(&value, "="), *key = strsep(&value, "=");

		if (value && strcmp(of, driver) == 0 && !strmap_get(options, key))
			strmap_set(options, key, value);
	}
}

/* `at` is 0 for IPv4 and 1 for IPv6. */
static void bridge_pool_add(const struct network_config *c, int at, struct ipam *ret)
{
	const char *bip = c->bip[at], *fixed = c->fixed_cidr[at];
	char text[NET_PREFIX_TEXT];
	struct ipam_pool *pool;
	struct net_prefix p;

	if (net_prefix_parse(str_is_set(bip) ? bip : str_or_empty(fixed), &p) < 0)
		return;
	pool = LIST_ADD(&ret->config);
	if (str_is_set(bip))
		pool->gateway = xstrdup(net_ip_format(&p.ip, text));
	if (str_is_set(bip) && str_is_set(fixed))
		pool->range = xstrdup(fixed);
	if (str_is_set(c->gateway[at])) /* see ep_router() */
		strmap_set(&pool->aux, at ? "DefaultGatewayIPv6" : "DefaultGatewayIPv4",
			   c->gateway[at]);
	p = net_prefix_subnet(&p);
	pool->subnet = xstrdup(net_prefix_format(&p, text));
}

void network_config_bridge(const struct network_config *c, struct network_spec *ret)
{
	auto_free char *mtu = xasprintf("%" PRId64, c->mtu ? c->mtu : 1500);

	ret->enable_ipv6 = c->ipv6;
	bridge_pool_add(c, 0, &ret->ipam);
	if (c->ipv6)
		bridge_pool_add(c, 1, &ret->ipam);
	strmap_set(&ret->options, OPTION_BRIDGE_DEFAULT, "true");
	strmap_set(&ret->options, OPTION_ICC, !c->icc || *c->icc ? "true" : "false");
	strmap_set(&ret->options, OPTION_MASQUERADE,
		   !c->masquerade || *c->masquerade ? "true" : "false");
	strmap_set(&ret->options, OPTION_MTU, mtu);
	if (str_is_set(c->ip))
		strmap_set(&ret->options, OPTION_BINDING, c->ip);
}
