/*
 * Creates and removes endpoints.
 *
 * One netlink batch creates the veth pair with its inner end already in the container's namespace
 * and under its final name, so a crash cannot leave half an endpoint.
 */
#include "net/overlay/endpoint.h"

#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "net/firewall/hairpin.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/overlay/lan_device.h"
#include "net/overlay/segment.h"

#define ENDPOINT_PREFIX 7 /* characters of the ID in the host-side name */

struct pair {
	struct link outer, inner; /* index 0: does not exist */
};

void net_endpoint_name(const char *id, char ret[NET_IFNAME_MAX])
{
	snprintf(ret, NET_IFNAME_MAX, "veth%.*s", ENDPOINT_PREFIX, id);
}

static int check(const struct net_host *h, const struct net_endpoint *ep, struct err *e)
{
	int rc = net_host_check(h, e);

	if (rc < 0)
		return rc;
	if (ep->id == NULL || strlen(ep->id) < ENDPOINT_PREFIX || strlen(ep->id) > 64 ||
	    strspn(ep->id, "0123456789abcdefghijklmnopqrstuvwxyz") != strlen(ep->id))
		return err_set(e, -EINVAL, "invalid endpoint ID \"%.80s\"",
			       ep->id != NULL ? ep->id : "");
	if ((ep->ip4.ip.family != 0 && ep->ip4.ip.family != AF_INET) ||
	    (ep->ip6.ip.family != 0 && ep->ip6.ip.family != AF_INET6))
		return err_set(e, -EINVAL, "endpoint %.12s has an address of the wrong family",
			       ep->id);
	return link_name_check(ep->ifname, e);
}

static struct net_mac mac_of(const struct net_endpoint *ep)
{
	if (!net_mac_is_zero(&ep->mac))
		return ep->mac;
	return net_mac_from_ip(ep->ip4.ip.family != 0 ? &ep->ip4.ip : &ep->ip6.ip);
}

/* Looks up the host side; ret->index is 0 if there is none. Returns -EEXIST if it is not ours. */
static int find_outer(const struct net_host *h, int nl, const char *id, struct link *ret,
		      struct err *e)
{
	char name[NET_IFNAME_MAX];
	const char *owner;
	int rc;

	net_endpoint_name(id, name);
	rc = link_get(nl, name, ret, e);
	if (rc == -ENODEV) {
		*ret = (struct link){0};
		return 0;
	}
	if (rc < 0)
		return rc;
	owner = link_alias_id(h, "endpoint", ret->alias);
	if (owner == NULL || strcmp(owner, id) != 0)
		return err_set(
			e, -EEXIST,
			"network interface %s already exists and does not belong to this endpoint",
			name);
	return 0;
}

static int find_inner(int nl, const char *name, struct link *ret, struct err *e)
{
	int rc = link_get(nl, name, ret, e);

	if (rc == -ENODEV)
		*ret = (struct link){0};
	return rc == -ENODEV ? 0 : rc;
}

static bool is_whole(const struct pair *p, const struct net_mac *mac)
{
	return p->outer.index != 0 && p->inner.index != 0 && strcmp(p->inner.kind, "veth") == 0 &&
	       p->outer.peer == p->inner.index && p->inner.peer == p->outer.index &&
	       memcmp(&p->inner.mac, mac, sizeof(*mac)) == 0;
}

/*
 * A veth device uses one queue. By default the kernel registers one for each CPU, and then waits
 * for an RCU grace period to take the others out of use.
 */
static void add_end(struct nl_batch *b, unsigned mtu)
{
	nl_attr_u32(b, IFLA_MTU, mtu);
	nl_attr_u32(b, IFLA_NUM_TX_QUEUES, 1);
	nl_attr_u32(b, IFLA_NUM_RX_QUEUES, 1);
}

static void add_pair(struct nl_batch *b, const struct net_endpoint *ep, const char *name,
		     unsigned mtu)
{
	/* A bridge without a fixed MAC address takes the lowest one among its ports. */
	static const struct net_mac highest = {{0xfe, 0xff, 0xff, 0xff, 0xff, 0xff}};
	struct net_mac mac = mac_of(ep);
	struct ifinfomsg ifi = {0};

	link_add_begin(b, "create a veth pair", 0, name);
	if (ep->borrower)
		nl_attr(b, IFLA_ADDRESS, &highest, sizeof(highest));
	add_end(b, mtu);
	nl_nest(b, IFLA_LINKINFO);
	nl_attr_str(b, IFLA_INFO_KIND, "veth");
	nl_nest(b, IFLA_INFO_DATA);
	nl_nest(b, VETH_INFO_PEER);
	nl_raw(b, &ifi, sizeof(ifi));
	nl_attr_str(b, IFLA_IFNAME, ep->ifname);
	nl_attr(b, IFLA_ADDRESS, &mac, sizeof(mac));
	add_end(b, mtu);
	nl_attr_u32(b, IFLA_NET_NS_FD, (uint32_t)ep->netns_fd);
	nl_unnest(b);
	nl_unnest(b);
	nl_unnest(b);
	nl_end(b);
}

static bool has_hairpin_rules(const struct net_host *h)
{
	auto_visit visit = NETNS_VISIT_INIT;

	return netns_enter(&visit, h->netns_fd, NULL) == 0 && hairpin_rules_ensure(h);
}

/* Bridge port options can be set only once the link is attached, so they need a second message. */
static void set_outer(struct nl_batch *b, const struct net_host *h, const struct net_endpoint *ep,
		      const char *name, const struct link *bridge, unsigned mtu)
{
	char alias[LINK_ALIAS_MAX];
	bool filtered = ep->isolated && ep->hairpin && !ep->borrower && has_hairpin_rules(h);

	link_alias(h, "endpoint", ep->id, alias);
	link_carrier_set(b, name, mtu);
	link_set_begin(b, "set up an endpoint's host interface", 0, name, IFF_UP);
	nl_attr(b, IFLA_IFALIAS, alias, strlen(alias));
	if (filtered)
		nl_attr_u32(b, IFLA_GROUP, HAIRPIN_GROUP);
	nl_attr_u32(b, IFLA_MASTER, (uint32_t)bridge->index);
	nl_end(b);
	link_port_set(b, "set up an endpoint's bridge port", 0, name, ep->isolated && !filtered,
		      ep->hairpin);
}

/*
 * Neighbour solicitation interval in milliseconds. This host answers for remote containers too, so
 * if three attempts get no reply, the address does not exist.
 */
#define ARP_MS 300

static void set_retrans_time(struct nl_batch *b, uint8_t family, int index)
{
	const struct ndtmsg table = {.ndtm_family = family};
	const uint64_t ms = ARP_MS;

	nl_begin(b, "set an endpoint's neighbour solicitation interval", ENOENT, RTM_SETNEIGHTBL, 0,
		 &table, sizeof(table));
	nl_attr_str(b, NDTA_NAME, family == AF_INET ? "arp_cache" : "ndisc_cache");
	nl_nest(b, NDTA_PARMS);
	nl_attr_u32(b, NDTPA_IFINDEX, (uint32_t)index);
	nl_attr(b, NDTPA_RETRANS_TIME, &ms, sizeof(ms));
	nl_unnest(b);
	nl_end(b);
}

#define INNER_ADDRESSES (2 + LIMIT_LINK_LOCAL)

/*
 * Lists the container's addresses and returns whether any is IPv6. The network's come first, so
 * that they are preferred as source addresses.
 */
static bool inner_addresses(const struct net_endpoint *ep, struct net_prefix ret[INNER_ADDRESSES])
{
	bool six = ep->ip6.ip.family != 0;

	ret[0] = ep->ip4;
	ret[1] = ep->ip6;
	for (size_t i = 0; i < LIMIT_LINK_LOCAL; i++) {
		const struct net_ip *ip = &ep->link_local[i];

		ret[2 + i] = (struct net_prefix){*ip, ip->family == AF_INET ? 16 : 64};
		six |= ip->family == AF_INET6;
	}
	return six;
}

/* Comes before new ones are added: the kernel also drops an address's secondaries and routes. */
static int remove_old_addresses(const struct net_endpoint *ep, int nl, int index, struct err *e)
{
	struct net_prefix all[INNER_ADDRESSES];
	int rc;

	(void)inner_addresses(ep, all);
	rc = link_addrs_only(nl, index, AF_INET, all, ARRAY_LEN(all), e);
	return rc < 0 ? rc : link_addr_only(nl, index, AF_INET6, &ep->ip6, e);
}

static int set_inner_ip6(const struct net_endpoint *ep, bool on, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, ep->netns_fd, e);

	return rc < 0 ? rc : link_ip6_set(ep->ifname, on, e);
}

enum inner_kind { INNER_LAN, INNER_OLD_VETH, INNER_NEW_VETH };

static int set_inner(const struct net_endpoint *ep, int nl, unsigned mtu, enum inner_kind kind,
		     struct err *e)
{
	auto_batch b = NL_BATCH_INIT;
	struct link inner;
	struct net_prefix all[INNER_ADDRESSES];
	bool six = inner_addresses(ep, all);
	int rc = link_get(nl, ep->ifname, &inner, e);

	/* Do this before the link is up, so that it never acts on a router advertisement. */
	if (rc == 0 && (six || !inner.ip6_disabled))
		rc = set_inner_ip6(ep, six, e);
	if (rc == 0 && kind != INNER_NEW_VETH)
		rc = remove_old_addresses(ep, nl, inner.index, e);
	if (rc < 0)
		return rc;
	if (kind != INNER_LAN)
		set_retrans_time(&b, AF_INET, inner.index);
	if (kind != INNER_LAN && ep->ip6.ip.family != 0)
		set_retrans_time(&b, AF_INET6, inner.index);
	link_set_begin(&b, "bring up the loopback interface", 0, "lo", IFF_UP);
	nl_end(&b);
	link_set_begin(&b, "bring up an endpoint", inner.index, ep->ifname, IFF_UP);
	if (mtu != 0)
		nl_attr_u32(&b, IFLA_MTU, mtu);
	nl_end(&b);
	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].ip.family != 0)
			link_addr_add(&b, inner.index, &all[i]);
	if (ep->gateway4.family != 0)
		link_default_route(&b, inner.index, &ep->gateway4);
	if (ep->gateway6.family != 0 && ep->ip6.ip.family != 0)
		link_default_route(&b, inner.index, &ep->gateway6);
	return nl_send(nl, &b, e);
}

/* Looks up the veth pair. Deletes our host side if it does not match the container's interface. */
static int find_pair(const struct net_host *h, const struct net_endpoint *ep, int nl, int nl_inner,
		     struct pair *ret, struct err *e)
{
	struct net_mac mac = mac_of(ep);
	int rc = find_outer(h, nl, ep->id, &ret->outer, e);

	if (rc == 0)
		rc = find_inner(nl_inner, ep->ifname, &ret->inner, e);
	if (rc < 0 || is_whole(ret, &mac))
		return rc;
	if (ret->outer.index != 0) {
		rc = link_delete(nl, &ret->outer.index, 1, e);
		ret->outer.index = 0;
		if (rc == 0)
			rc = find_inner(nl_inner, ep->ifname, &ret->inner, e);
	}
	if (rc == 0 && ret->inner.index != 0)
		return err_set(e, -EEXIST, "the container already has an interface named %s",
			       ep->ifname);
	return rc;
}

static int find_bridge(const struct net_segment *s, int nl, struct link *ret, struct err *e)
{
	const char *name = s->bridge != NULL ? s->bridge : OVERLAY_BRIDGE;
	int rc = link_get(nl, name, ret, e);

	if (rc == -ENODEV || (rc == 0 && strcmp(ret->kind, "bridge") != 0))
		return err_set(e, -ENODEV, "bridge %s does not exist", name);
	return rc;
}

static int send_new_pair(const struct net_endpoint *ep, int nl, struct nl_batch *b, struct err *e)
{
	struct net_prefix all[INNER_ADDRESSES];
	int suspended = inner_addresses(ep, all) ? -1 : link_ip6_default_suspend(ep->netns_fd);
	int rc = nl_send(nl, b, e);

	link_ip6_default_resume(suspended);
	return rc;
}

static int connect_pair(const struct net_host *h, const struct net_segment *s,
			const struct net_endpoint *ep, struct err *e)
{
	auto_segment seg = SEGMENT_INIT;
	auto_close int nl_inner = -1;
	auto_batch b = NL_BATCH_INIT;
	char name[NET_IFNAME_MAX];
	struct link bridge;
	struct pair pair;
	unsigned mtu;
	bool is_new;
	int rc = segment_open(h, s, &seg, e);

	if (rc < 0)
		return rc;
	rc = nl_open(ep->netns_fd, NETLINK_ROUTE, &nl_inner, e);
	if (rc < 0)
		return rc;
	rc = find_bridge(s, seg.nl, &bridge, e);
	if (rc < 0)
		return rc;
	rc = find_pair(h, ep, seg.nl, nl_inner, &pair, e);
	if (rc < 0)
		return rc;
	mtu = ep->mtu != 0 ? ep->mtu : bridge.mtu;
	if (ep->ip6.ip.family != 0 && mtu < NET_MTU_MIN_IP6)
		return err_set(e, -EINVAL,
			       "IPv6 needs an MTU of at least %d, but the network's MTU on this "
			       "host is %u; raise the MTU of the host's interface or disable IPv6",
			       NET_MTU_MIN_IP6, mtu);
	net_endpoint_name(ep->id, name);
	is_new = pair.outer.index == 0;
	if (is_new)
		add_pair(&b, ep, name, mtu);
	set_outer(&b, h, ep, name, &bridge, ep->borrower ? bridge.mtu : MAX_OF(mtu, bridge.mtu));
	rc = is_new ? send_new_pair(ep, seg.nl, &b, e) : nl_send(seg.nl, &b, e);
	if (rc == 0)
		rc = set_inner(ep, nl_inner, mtu, is_new ? INNER_NEW_VETH : INNER_OLD_VETH, e);
	if (rc == 0)
		rc = find_outer(h, seg.nl, ep->id, &pair.outer, e);
	if (rc < 0)
		return rc;
	link_await_up(seg.netns >= 0 ? seg.netns : h->netns_fd, seg.nl, pair.outer.index);
	link_await_up(seg.netns >= 0 ? seg.netns : h->netns_fd, seg.nl, bridge.index);
	return 0;
}

static int connect_lan(const struct net_host *h, const struct net_lan *l,
		       const struct net_endpoint *ep, struct err *e)
{
	struct net_endpoint inner = *ep;
	struct net_mac mac = mac_of(ep);
	auto_close int nl = -1;
	int rc = nl_open(ep->netns_fd, NETLINK_ROUTE, &nl, e);

	/* in L3 modes the host routes, but has no gateway address */
	if (l->layer != NET_IPVLAN_L2) {
		inner.gateway4 = (struct net_ip){.family = ep->gateway4.family};
		inner.gateway6 = (struct net_ip){.family = ep->gateway6.family};
	}
	if (rc == 0)
		rc = lan_device_create(h, l, ep, &mac, nl, e);
	return rc < 0 ? rc : set_inner(&inner, nl, l->mtu, INNER_LAN, e);
}

int net_endpoint_create(const struct net_host *h, const struct net_segment *s,
			const struct net_endpoint *ep, struct net_mac *ret_mac, struct err *e)
{
	int rc = check(h, ep, e);

	if (rc == 0)
		rc = s->lan.kind ? connect_lan(h, &s->lan, ep, e) : connect_pair(h, s, ep, e);
	if (rc < 0)
		return err_wrap(e, "cannot connect endpoint %.12s to %s",
				ep->id != NULL ? ep->id : "",
				s->bridge != NULL ? s->bridge : "its overlay network");
	if (ret_mac != NULL)
		*ret_mac = mac_of(ep);
	return 0;
}

int net_endpoint_remove(const struct net_host *h, const struct net_segment *s, const char *id,
			struct err *e)
{
	struct net_endpoint ep = {.id = id, .ifname = "eth0"};
	auto_segment seg = SEGMENT_INIT;
	struct link outer;
	int rc = check(h, &ep, e);

	if (rc == 0 && s->lan.kind)
		return lan_device_remove(h, id, e);
	if (rc == 0)
		rc = segment_open(h, s, &seg, e);
	if (rc == -ENOENT)
		return 0;
	if (rc == 0)
		rc = find_outer(h, seg.nl, id, &outer, e);
	if (rc == -EEXIST)
		return 0;
	if (rc == 0 && outer.index != 0)
		rc = link_delete(seg.nl, &outer.index, 1, e);
	return rc < 0 ? err_wrap(e, "cannot disconnect endpoint %.12s", id) : 0;
}
