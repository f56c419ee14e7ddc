/*
 * Compares a bridge with its settings and repairs it. See bridge_drift.h.
 */
#include "net/bridge/bridge_drift.h"

#include <linux/rtnetlink.h>

#include "net/bridge/borrow.h"
#include "net/firewall/loopback6.h"
#include "net/kernel/netns.h"

static int conf_check(struct net_drift *d, int version, const char *device, const char *key,
		      int want, struct err *e)
{
	auto_free char *path = xasprintf("ipv%d/conf/%s/%s", version, device, key);

	return drift_sysctl(d, path, want, e);
}

/* Checks a sysctl of link_ip4_switch(), for which any value but 0 will do. */
static int switch_check(struct net_drift *d, const char *device, const char *key, struct err *e)
{
	auto_free char *path = xasprintf("ipv4/conf/%s/%s", device, key);

	return sysctl_read(path) == 0 ? drift_sysctl(d, path, LINK_SWITCH_ON, e) : 0;
}

static int sysctls_check(const struct net_bridge *b, struct net_drift *d, struct err *e)
{
	const bool six = bridge_address(b, 1).ip.family;
	int rc = 0;

	/* If forwarding is off for all interfaces, net_forward_check() repairs that. */
	if (!b->internal && b->ip4.ip.family && sysctl_read("ipv4/ip_forward") > 0)
		rc = conf_check(d, 4, b->name, "forwarding", 1, e);
	if (rc == 0 && six)
		rc = conf_check(d, 6, b->name, "accept_ra", 0, e);
	if (rc == 0 && six)
		rc = conf_check(d, 6, b->name, "accept_dad", 0, e);
	return rc < 0 ? rc : conf_check(d, 6, b->name, "disable_ipv6", !six, e);
}

/* Restores the route that the kernel created with the address. */
static int subnet_route_add(int nl, int index, const struct net_prefix *address, struct err *e)
{
	const struct net_prefix subnet = net_prefix_subnet(address);
	const bool four = subnet.ip.family == AF_INET;
	const struct rtmsg rt = {.rtm_family = subnet.ip.family,
				 .rtm_dst_len = subnet.len,
				 .rtm_table = RT_TABLE_MAIN,
				 .rtm_protocol = RTPROT_KERNEL,
				 .rtm_scope = four ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE,
				 .rtm_type = RTN_UNICAST};
	auto_batch b = NL_BATCH_INIT;

	nl_begin(&b, "add the route to a bridge", EEXIST, RTM_NEWROUTE, NLM_F_CREATE, &rt,
		 sizeof rt);
	nl_attr_ip(&b, RTA_DST, &subnet.ip);
	nl_attr_u32(&b, RTA_OIF, (uint32_t)index);
	if (four)
		nl_attr_ip(&b, RTA_PREFSRC, &address->ip);
	else
		nl_attr_u32(&b, RTA_PRIORITY, 256); /* the kernel's metric for such routes */
	nl_end(&b);
	return nl_send(nl, &b, e);
}

static int address_check(int nl, const struct link *l, const struct net_prefix *address,
			 struct net_drift *d, struct err *e)
{
	const size_t known = d->found.n;
	auto_free char *object = NULL;
	char text[NET_PREFIX_TEXT];
	struct net_prefix subnet;
	int rc = drift_address(d, nl, l, address, e);

	/* A bridge that the operator has put into a VRF has its routes in another table. */
	if (rc < 0 || d->found.n > known || !address->ip.family || l->master ||
	    address->len == net_ip_size(address->ip.family) * 8)
		return rc;
	subnet = net_prefix_subnet(address);
	rc = route_exists(nl, RT_TABLE_MAIN, l->index, &subnet, e);
	if (rc != 0)
		return MIN_OF(rc, 0);
	object = xasprintf("the route to %s", net_prefix_format(&subnet, text));
	return drift_found(d, object, "is missing") ? subnet_route_add(nl, l->index, address, e)
						    : 0;
}

/* Returns -ENODEV if the bridge is missing and stays so. */
static int device_check(const struct net_host *h, const struct net_bridge *b, int nl,
			struct link *ret, struct net_drift *d, struct err *e)
{
	auto_free char *object = xasprintf("interface %s", b->name);
	char alias[LINK_ALIAS_MAX];
	const struct link_want want = {.name = b->name,
				       .alias = alias,
				       .mtu = bridge_mtu(b),
				       .group = LINK_GROUP,
				       .mac = bridge_mac(b)};
	int rc;

	link_alias(h, "bridge", b->id, alias);
	rc = drift_link(d, nl, &want, ret, e);
	if (rc != -ENODEV || !drift_found(d, object, "is missing"))
		return MIN_OF(rc, 0);
	rc = net_bridge_create(h, b, e);
	return rc < 0 ? rc : link_get(nl, b->name, ret, e);
}

static int own_check(const struct net_bridge *b, int nl, const struct link *l, struct net_drift *d,
		     struct err *e)
{
	int rc = sysctls_check(b, d, e);

	for (int at = 0; rc == 0 && at < 2; at++) {
		const struct net_prefix address = bridge_address(b, at);

		rc = address_check(nl, l, &address, d, e);
	}
	return rc;
}

static int borrowed_check(const struct net_bridge *b, int nl, const struct link *l,
			  struct net_drift *d, struct err *e)
{
	int rc = 0;

	for (int at = 0; rc == 0 && at < 2; at++) {
		const struct net_prefix address = bridge_address(b, at);
		auto_free char *object = NULL;
		char text[NET_PREFIX_TEXT];

		if (b->addressed[at] || !address.ip.family ||
		    !link_addr_needs_loan(nl, l->index, &address))
			continue;
		object = xasprintf("address %s of %s", net_prefix_format(&address, text), l->name);
		if (drift_found(d, object, "is missing"))
			rc = link_addr_lend(nl, l->index, &address, true, e);
	}
	return rc;
}

static int use_check(const struct net_bridge_use *use, int nl, const struct link *l,
		     struct net_drift *d, struct err *e)
{
	auto_free char *delay = xasprintf("ipv4/neigh/%s/proxy_delay", l->name);
	auto_free char *object = xasprintf("the route for replies to ::1 from %s", l->name);
	struct net_prefix placeholder = {.len = 128};
	int rc = use->loopback[0] ? switch_check(d, l->name, "route_localnet", e) : 0;

	if (rc == 0 && use->openings)
		rc = drift_sysctl(d, delay, 0, e);
	if (rc == 0 && use->openings)
		rc = switch_check(d, l->name, "proxy_arp_pvlan", e);
	if (rc < 0 || !use->loopback[1])
		return rc;
	(void)net_ip_parse(LOOPBACK6_PLACEHOLDER, &placeholder.ip);
	rc = route_exists(nl, RT_TABLE_LOCAL, l->index, &placeholder, e);
	if (rc == 0 && drift_found(d, object, "is missing"))
		rc = loopback6_allow(l->name, true, e);
	return MIN_OF(rc, 0);
}

int net_bridge_check(const struct net_host *h, const struct net_bridge *b,
		     const struct net_bridge_use *use, struct net_drift *d, struct err *e)
{
	auto_close int nl = -1;
	struct link l = {0};
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = b->borrowed ? link_get(nl, b->name, &l, e) : device_check(h, b, nl, &l, d, e);
	if (rc < 0)
		return rc == -ENODEV ? 0 : rc;
	drift_watch(d, l.index);
	if (!(l.flags & IFF_UP) || (b->borrowed && !link_is_foreign_bridge(&l)))
		return 0;
	rc = b->borrowed ? borrowed_check(b, nl, &l, d, e) : own_check(b, nl, &l, d, e);
	return rc < 0 ? rc : use_check(use, nl, &l, d, e);
}
