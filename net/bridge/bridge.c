/*
 * Creates and removes bridge networks.
 *
 * Order matters: the rules are added before the device can forward anything, and removed only after
 * the device is gone.
 */
#include "net/bridge/bridge.h"

#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>

#include "net/bridge/borrow.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/bridge/ruleset.h"

#define MTU_DEFAULT 1500 /* bytes */

void net_bridge_name(const char *id, char ret[NET_IFNAME_MAX])
{
	snprintf(ret, NET_IFNAME_MAX, "br-%.12s", id);
}

static int check(const struct net_host *h, const struct net_bridge *b, struct err *e)
{
	int rc = net_host_check(h, e);

	if (rc < 0)
		return rc;
	rc = link_name_check(b->name, e);
	for (unsigned i = 0; rc == 0 && i < b->access.trusted_count; i++)
		rc = link_name_check(b->access.trusted[i], e);
	if (rc < 0)
		return rc;
	if (b->ip4.ip.family != 0 && (b->ip4.ip.family != AF_INET || b->ip4.len > 32))
		return err_set(e, -EINVAL, "bridge %s: invalid IPv4 gateway", b->name);
	if (b->ip6.ip.family != 0 && (b->ip6.ip.family != AF_INET6 || b->ip6.len > 128))
		return err_set(e, -EINVAL, "bridge %s: invalid IPv6 gateway", b->name);
	return 0;
}

/* Looks up our bridge; ret->index is 0 if there is none. Returns -EEXIST if the name is taken. */
static int find_own(const struct net_host *h, const struct net_bridge *b, int nl, struct link *ret,
		    struct err *e)
{
	int rc = link_get(nl, b->name, ret, e);
	const char *id;

	if (rc == -ENODEV) {
		*ret = (struct link){0};
		return 0;
	}
	if (rc < 0)
		return rc;
	id = link_alias_id(h, "bridge", ret->alias);
	if (strcmp(ret->kind, "bridge") != 0 || id == NULL || strcmp(id, b->id) != 0)
		return err_set(e, -EEXIST,
			       "network interface %s already exists and does not belong to this "
			       "network; remove it or choose another name",
			       b->name);
	return 0;
}

struct net_mac bridge_mac(const struct net_bridge *b)
{
	const int at = b->ip4.ip.family ? 0 : 1;
	const struct net_prefix *gateway = at ? &b->ip6 : &b->ip4;
	struct net_mac mac;

	if (!gateway->ip.family)
		return (struct net_mac){0};
	mac = net_mac_from_ip(&gateway->ip);
	/* In a point-to-point subnet, a container has that IP address and the MAC address for it.
	 */
	if (gateway->len + 1u == net_ip_size(gateway->ip.family) * 8 &&
	    !bridge_address(b, at).ip.family)
		mac.b[1]++;
	return mac;
}

unsigned bridge_mtu(const struct net_bridge *b)
{
	return b->mtu != 0 ? b->mtu : MTU_DEFAULT;
}

static void add_device(struct nl_batch *batch, const struct net_bridge *b)
{
	struct net_mac mac = bridge_mac(b);

	link_add_begin(batch, "create a bridge", 0, b->name);
	/*
	 * Without a fixed MAC address it changes with the ports, which invalidates neighbour
	 * caches.
	 */
	if (!net_mac_is_zero(&mac))
		nl_attr(batch, IFLA_ADDRESS, &mac, sizeof(mac));
	nl_nest(batch, IFLA_LINKINFO);
	nl_attr_str(batch, IFLA_INFO_KIND, "bridge");
	nl_unnest(batch);
	nl_end(batch);
}

static int make_device(const struct net_host *h, const struct net_bridge *b, int nl, struct link *l,
		       struct err *e)
{
	char alias[LINK_ALIAS_MAX];
	auto_batch batch = NL_BATCH_INIT;
	int rc;

	if (l->index == 0)
		add_device(&batch, b);
	link_alias(h, "bridge", b->id, alias);
	link_set_begin(&batch, "set up a bridge", l->index, b->name, 0);
	nl_attr(&batch, IFLA_IFALIAS, alias, strlen(alias));
	nl_attr_u32(&batch, IFLA_GROUP, LINK_GROUP);
	nl_attr_u32(&batch, IFLA_MTU, bridge_mtu(b));
	nl_end(&batch);
	rc = nl_send(nl, &batch, e);
	return rc < 0 ? rc : link_get(nl, b->name, l, e);
}

struct net_prefix bridge_address(const struct net_bridge *b, int at)
{
	if (b->access.mode[at] == NET_GATEWAY_ISOLATED || (at == 0 && b->access.inhibit_ip4))
		return (struct net_prefix){0};
	return at ? b->ip6 : b->ip4;
}

static int set_addresses(const struct net_bridge *b, int nl, int index, struct err *e)
{
	const struct net_prefix ip4 = bridge_address(b, 0), ip6 = bridge_address(b, 1);
	auto_batch batch = NL_BATCH_INIT;
	int rc = link_ip6_set(b->name, ip6.ip.family != 0, e);

	if (rc == 0)
		rc = link_addr_only(nl, index, AF_INET, &ip4, e);
	if (rc == 0)
		rc = link_addr_only(nl, index, AF_INET6, &ip6, e);
	if (rc < 0)
		return rc;
	link_set_begin(&batch, "bring up a bridge", index, b->name, IFF_UP);
	nl_end(&batch);
	if (ip4.ip.family != 0)
		link_addr_add(&batch, index, &ip4);
	if (ip6.ip.family != 0)
		link_addr_add(&batch, index, &ip6);
	return nl_send(nl, &batch, e);
}

static int raise_own(const struct net_host *h, const struct net_bridge *b, int nl, struct err *e)
{
	struct link l;
	int rc = find_own(h, b, nl, &l, e);

	if (rc == 0)
		rc = nft_bridge_add(h, b, l.index == 0, e);
	if (rc == 0)
		rc = make_device(h, b, nl, &l, e);
	return rc < 0 ? rc : set_addresses(b, nl, l.index, e);
}

static int raise_borrowed(const struct net_host *h, const struct net_bridge *b, int nl,
			  struct err *e)
{
	int index = 0, rc = borrow_find(b, nl, &index, e);

	if (rc == 0)
		rc = nft_bridge_add(h, b, false, e);
	return rc < 0 ? rc : borrow_raise(b, nl, index, e);
}

int net_bridge_create(const struct net_host *h, const struct net_bridge *b, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int nl = -1;
	int rc = check(h, b, e);

	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = b->borrowed ? raise_borrowed(h, b, nl, e) : raise_own(h, b, nl, e);
	if (rc == 0 && !b->internal && b->ip4.ip.family != 0)
		rc = net_forward_on(h, AF_INET, e);
	if (rc == 0 && !b->internal && b->ip6.ip.family != 0)
		rc = net_forward_on(h, AF_INET6, e);
	return rc < 0 ? err_wrap(e, "cannot create bridge %s", b->name) : 0;
}

int net_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int nl = -1;
	struct link l = {0};
	int rc = check(h, b, e);

	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = b->borrowed ? borrow_return(b, nl, e) : find_own(h, b, nl, &l, e);
	if (rc == -EEXIST)
		return 0;
	if (rc == 0 && l.index != 0)
		rc = link_delete(nl, &l.index, 1, e);
	if (rc == 0)
		rc = nft_bridge_remove(h, b, e);
	return rc < 0 ? err_wrap(e, "cannot remove bridge %s", b->name) : 0;
}
