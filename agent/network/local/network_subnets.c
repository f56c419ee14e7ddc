/*
 * Chooses the subnets of a local network.
 *
 * A subnet that the user specifies must not overlap another network. One that is chosen
 * automatically must also avoid the host's routes. See local.h.
 */
#include <string.h>

#include "agent/network/local/local.h"
#include "agent/network/local/network_defaults.h"
#include "agent/network/state/hostnet.h"

/*
 * Returns `host` plus the subnets of all other networks. Unless `pool` is NULL, it adds those of
 * the network's other pools. The caller frees the array.
 */
static struct net_prefix *network_subnets_taken(const struct engine_network_live *net,
						const struct ipam_pool *pool,
						const struct net_prefix *host, size_t n_host,
						size_t *ret_n)
{
	const struct engine_network_live *o;
	struct net_prefix p;
	LIST_OF(struct net_prefix) list = {0};

	for (size_t i = 0; i < n_host; i++)
		*LIST_ADD(&list) = host[i];
	for (o = net->nets->nets; o; o = o->hh.next)
		if ((o != net || pool) && !o->pub.spec.config_only)
			LIST_EACH (c, &o->pub.ipam.config)
				if (c != pool && c->subnet &&
				    net_prefix_parse(c->subnet, &p) == 0 &&
				    network_spec_has_family(&o->pub.spec, p.ip.family))
					*LIST_ADD(&list) = net_prefix_subnet(&p);
	*ret_n = list.n;
	return list.v;
}

/* Chooses an IPv4 subnet from Docker's default local pools. `len` is as below. */
static bool network_subnet_choose(int len, struct net_prefix *taken, size_t n,
				  struct net_prefix *ret)
{
	struct net_prefix wide[15], narrow = {.ip = {AF_INET, {192, 168}}, .len = 16};

	for (size_t i = 0; i < ARRAY_LEN(wide); i++)
		wide[i] = (struct net_prefix){.ip = {AF_INET, {172, (uint8_t)(17 + i)}}, .len = 16};
	return subnet_next(wide, ARRAY_LEN(wide), len < 0 ? 16 : (uint8_t)len, taken, n, NULL,
			   ret) ||
	       subnet_next(&narrow, 1, len < 0 ? 20 : (uint8_t)len, taken, n, NULL, ret);
}

/* Chooses the start of a unique local /48 (RFC 4193) with 40 random bits. `len` is as below. */
static bool subnet6_choose(int len, struct net_prefix *ret)
{
	*ret = (struct net_prefix){.ip = {AF_INET6, {0xfd}}, .len = len < 0 ? 64 : (uint8_t)len};
	random_bytes(ret->ip.b + 1, 5);
	return ret->len >= 48;
}

/*
 * Finds a free subnet in the configured pools of this family, or else in the built-in pools if none
 * are configured. `len` is its prefix length, or -1 for each pool's own.
 */
static bool subnet_free_find(struct engine *engine, uint8_t family, int len,
			     struct net_prefix *taken, size_t n, struct net_prefix *ret)
{
	bool given = false;

	STRS_EACH (text, &network_config_of(engine)->pools) {
		struct net_prefix base = {0};
		uint8_t size = 0;

		if (network_config_pool(text, &base, &size, NULL) < 0 || base.ip.family != family)
			continue;
		if (subnet_next(&base, 1, len < 0 ? size : (uint8_t)len, taken, n, NULL, ret))
			return true;
		given = true;
	}
	if (given)
		return false;
	return family == AF_INET ? network_subnet_choose(len, taken, n, ret)
				 : subnet6_choose(len, ret);
}

/* Chooses the subnet of one of the network's pools, which has none or only a size. */
static int pool_fill(struct engine_network_live *net, struct ipam_pool *pool, uint8_t family,
		     const struct net_prefix *host, size_t n_host, struct err *e)
{
	int len = ipam_pool_requested_len(pool);
	char text[NET_PREFIX_TEXT];
	struct net_prefix p;
	size_t n;
	auto_free struct net_prefix *taken = network_subnets_taken(net, pool, host, n_host, &n);

	if (subnet_free_find(net->nets->engine, family, len, taken, n, &p)) {
		str_set(&pool->subnet, net_prefix_format(&p, text));
		return 0;
	}
	if (len >= 0)
		return err_set(e, -ENOSPC,
			       "the address pools have no free /%d: request a smaller subnet, or "
			       "specify its address",
			       len);
	return err_set(e, -ENOSPC,
		       "all predefined address pools have been fully subnetted; remove unused "
		       "networks, or choose a subnet with --subnet");
}

static int family_fill(struct engine_network_live *net, uint8_t family,
		       const struct net_prefix *host, size_t n_host, struct err *e)
{
	bool found = false;
	int rc = 0;

	if (!network_spec_has_family(&net->pub.spec, family))
		return 0;
	LIST_EACH (c, &net->pub.ipam.config) {
		if (ipam_pool_family(c, &net->pub.spec) != family)
			continue;
		found = true;
		if (rc == 0 && ipam_pool_requested_len(c) >= 0)
			rc = pool_fill(net, c, family, host, n_host, e);
	}
	return found ? rc
		     : pool_fill(net, LIST_ADD(&net->pub.ipam.config), family, host, n_host, e);
}

static int overlap_check(const struct engine_network_live *net, struct err *e)
{
	struct net_prefix p, *taken;
	size_t n;
	int rc = 0;

	taken = network_subnets_taken(net, NULL, NULL, 0, &n);
	LIST_EACH (c, &net->pub.ipam.config)
		for (size_t i = 0; i < n && rc == 0; i++)
			if (net_prefix_parse(c->subnet, &p) == 0 &&
			    network_spec_has_family(&net->pub.spec, p.ip.family) &&
			    net_prefix_overlap(&p, &taken[i]))
				rc = err_set(e, -EPERM,
					     "Pool overlaps with other one on this address space: "
					     "%s is in use by another network",
					     c->subnet);
	free(taken);
	return rc;
}

const struct net_prefix *network_route_overlap(const struct engine_network_live *net,
					       const struct net_prefix *host, size_t n_host,
					       bool same)
{
	const struct net_bridge_access *a = &net->settings.access;

	for (size_t i = 0; hostnet_is(net, "bridge") && i < n_host; i++) {
		int at = FAMILY_AT(host[i].ip.family);

		/* If the bridge has no address, the host has no route to it that could conflict. */
		if (a->mode[at] == NET_GATEWAY_ISOLATED || (at == 0 && a->inhibit_ip4))
			continue;
		if (net->pub.borrowed && net->gateway[at].len == host[i].len)
			continue; /* the borrowed bridge's own route */
		if (net_prefix_overlap(&net->gateway[at], &host[i]) &&
		    (!same || net->gateway[at].len == host[i].len))
			return &host[i];
	}
	return NULL;
}

static bool text_is_address(const char *text, const struct net_ip *ip)
{
	auto_free char *bare = xstrndup(text, strcspn(text, "/"));
	struct net_ip read;

	return net_ip_parse(bare, &read) == 0 && net_ip_equal(&read, ip);
}

/*
 * Reserves the host's address on a borrowed bridge, so that no container gets it. Returns false if
 * the address is outside this subnet.
 */
static bool host_address_keep(struct ipam_pool *config, const struct net_ip *ip, bool may_route)
{
	char text[NET_IP_TEXT];
	auto_free char *name = xasprintf("host-%s", net_ip_format(ip, text));
	struct net_prefix subnet;

	if (net_prefix_parse(config->subnet, &subnet) < 0 || !net_prefix_contains(&subnet, ip))
		return false;
	LIST_EACH (aux, &config->aux)
		if (text_is_address(aux->value, ip))
			return true;
	if (may_route && !str_is_set(config->gateway))
		str_set(&config->gateway, text);
	if (!text_is_address(str_or_empty(config->gateway), ip))
		strmap_set(&config->aux, name, text);
	return true;
}

static int bridge_choose(struct engine_network_live *net, const struct net_foreigns *foreign,
			 struct err *e)
{
	struct network_settings s;
	int rc = network_settings_read(&net->pub.spec, net->pub.id, &s, e);

	if (rc < 0)
		return rc;
	for (const struct engine_network_live *o = net->nets->nets; o; o = o->hh.next)
		if (o != net && hostnet_is(o, "bridge") && o->pub.ipam.config.n &&
		    strcmp(o->settings.device, s.device) == 0)
			return err_set(e, -EEXIST,
				       "the bridge %s is already used by network %s: remove that "
				       "network or choose another name",
				       s.device, o->pub.name);
	net->pub.borrowed = net->pub.addressed4 = net->pub.addressed6 = false;
	LIST_EACH (f, foreign) {
		bool *addressed =
			f->ip.family == AF_INET ? &net->pub.addressed4 : &net->pub.addressed6;

		if (strcmp(f->bridge, s.device) != 0)
			continue;
		net->pub.borrowed = true;
		LIST_EACH (config, &net->pub.ipam.config)
			*addressed |= host_address_keep(
				config, &f->ip, f->ip.family != AF_INET || !s.access.inhibit_ip4);
	}
	return 0;
}

int network_choose(struct engine_network_live *net, const struct net_prefix *host, size_t n_host,
		   const struct net_foreigns *foreign, struct err *e)
{
	const struct net_prefix *met;
	char text[NET_PREFIX_TEXT];
	int rc;

	table_done(&ipam_table, &net->pub.ipam);
	str_set(&net->pub.ipam.driver, "default");
	LIST_EACH (o, &net->pub.spec.ipam.options)
		strmap_set(&net->pub.ipam.options, o->key, o->value);
	LIST_EACH (c, &net->pub.spec.ipam.config)
		if (str_is_set(c->subnet))
			table_copy(&ipam_pool_table, LIST_ADD(&net->pub.ipam.config), c);
	if (net->pub.spec.config_only)
		return 0;
	rc = overlap_check(net, e);
	if (rc == 0 && !net->predefined && hostnet_is(net, "bridge"))
		rc = bridge_choose(net, foreign, e);
	if (rc == 0)
		rc = family_fill(net, AF_INET, host, n_host, e);
	if (rc == 0)
		rc = family_fill(net, AF_INET6, host, n_host, e);
	if (rc == 0)
		rc = hostnet_configure(net, e);
	if (rc < 0)
		return rc;
	if (strcmp(net->pub.name, "bridge") == 0 ||
	    (!net->predefined && strcmp(net->pub.scope, "local") == 0))
		return 0; /* an overlap only causes a warning for the user */
	/*
	 * Reject only an identical route. Otherwise the longer prefix wins, and both remain usable.
	 */
	met = network_route_overlap(net, host, n_host, true);
	if (met && !net->pub.spec.internal)
		return err_set(e, -EINVAL,
			       "this host already has a route to %s: choose another subnet, or "
			       "attach containers to that one with the macvlan driver",
			       net_prefix_format(met, text));
	return 0;
}
