/*
 * The host's mesh interface and its routing.
 *
 * The interface does not resolve neighbours. Instead, the overlay's bridge sets each packet's
 * destination MAC to that of the node in its pair address.
 */
#include "net/balance/mesh_link.h"

#include <linux/fib_rules.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <stdio.h>
#include <string.h>

#include "net/firewall/loopback6.h"
#include "net/kernel/netns.h"
#include "net/overlay/segment.h"

#define NODE_BITS 14
#define ROUTES 29544u        /* the mesh's routing table; scripts in deploy/ also use it */
#define PRIORITY_LAST 32768u /* after the kernel's default rules */

struct net_ip net_mesh_pair(uint8_t family, uint32_t entry, uint32_t exit)
{
	struct net_ip ip = {.family = family};
	uint32_t low = 0xf0000000u | entry << NODE_BITS | exit;

	if (family == AF_INET6)
		ip = (struct net_ip){AF_INET6, {0xfd, 0x73, 0x68, 0x6f, 0x61, 0x6c}};
	for (unsigned i = 0; i < 4; i++)
		ip.b[(family == AF_INET6 ? 15 : 3) - i] = (uint8_t)(low >> 8 * i);
	return ip;
}

bool net_mesh_is_pair(const struct net_ip *ip)
{
	const struct net_prefix all = {net_mesh_pair(ip->family, 0, 0),
				       (uint8_t)(net_ip_size(ip->family) * 8 - 2 * NODE_BITS)};

	return net_prefix_contains(&all, ip);
}

bool net_mesh_is_route(const struct net_prefix *p)
{
	const unsigned bits = net_ip_size(p->ip.family) * 8;
	const struct net_prefix exits = {p->ip, (uint8_t)(bits - NODE_BITS)};
	const struct net_ip first = net_prefix_subnet(&exits).ip;

	return net_mesh_is_pair(&p->ip) && net_ip_equal(&p->ip, &first) &&
	       (p->len == bits || p->len == exits.len);
}

struct net_mac net_mesh_mac(uint32_t node)
{
	return (struct net_mac){{0x02, 0x73, 0x68, 0, (uint8_t)(node >> 8), (uint8_t)node}};
}

void net_mesh_device(const struct net_host *h, char ret[NET_IFNAME_MAX])
{
	(void)snprintf(ret, NET_IFNAME_MAX, "mesh-%s", h->tag);
}

/* ---- The interface ---- */

/* The port is in hairpin mode, because a node can be its own exit node. */
static int port_make(const struct segment *seg, const char *device, const struct net_mac *mac,
		     const struct link *bridge, struct err *e)
{
	auto_close int host = netns_self(e);
	struct ifinfomsg ifi = {0};
	auto_batch b = {0};

	if (host < 0)
		return host;
	nl_batch_init(&b);
	link_add_begin(&b, "create a veth pair", EEXIST, MESH_PORT);
	nl_nest(&b, IFLA_LINKINFO);
	nl_attr_str(&b, IFLA_INFO_KIND, "veth");
	nl_nest(&b, IFLA_INFO_DATA);
	nl_nest(&b, VETH_INFO_PEER);
	nl_raw(&b, &ifi, sizeof ifi);
	nl_attr_str(&b, IFLA_IFNAME, device);
	nl_attr(&b, IFLA_ADDRESS, mac, sizeof *mac); /* set at creation, or udev assigns another */
	nl_attr_u32(&b, IFLA_NET_NS_FD, (uint32_t)host);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_end(&b);
	link_carrier_set(&b, MESH_PORT, bridge->mtu);
	link_set_begin(&b, "set up the mesh's bridge port", 0, MESH_PORT, IFF_UP);
	nl_attr_u32(&b, IFLA_MASTER, (uint32_t)bridge->index);
	nl_end(&b);
	link_set_begin(&b, "set up the mesh's bridge port", 0, MESH_PORT, 0);
	nl_nest(&b, IFLA_LINKINFO);
	nl_attr_str(&b, IFLA_INFO_SLAVE_KIND, "bridge");
	nl_nest(&b, IFLA_INFO_SLAVE_DATA);
	nl_attr_u8(&b, IFLA_BRPORT_MODE, 1);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_end(&b);
	return nl_send(seg->nl, &b, e);
}

/*
 * Relaxes source checks, because a client may be one that the host has no route to, or the host
 * itself.
 */
static int device_tune(const char *device, bool ipv6, struct err *e)
{
	static const char *const settings[][2] = {{"rp_filter", "2"},
						  {"src_valid_mark", "1"},
						  {"accept_local", "1"},
						  {"route_localnet", "1"}};
	int rc = link_ip6_set(device, ipv6, e);

	for (size_t i = 0; i < ARRAY_LEN(settings) && rc == 0; i++) {
		auto_free char *key = xasprintf("ipv4/conf/%s/%s", device, settings[i][0]);

		rc = sysctl_write(key, settings[i][1], e);
	}
	return rc;
}

static int device_make(const struct net_host *h, const struct net_mesh *m, int nl, struct link *ret,
		       struct err *e)
{
	const struct net_mac mac = net_mesh_mac(m->number);
	char device[NET_IFNAME_MAX], alias[LINK_ALIAS_MAX];
	auto_segment seg = SEGMENT_INIT;
	struct link bridge = {0}, port = {0};
	auto_batch b = {0};
	int rc = segment_open(h, &(struct net_segment){.overlay = NET_MESH}, &seg, e);

	net_mesh_device(h, device);
	if (rc == 0)
		rc = link_get(seg.nl, OVERLAY_BRIDGE, &bridge, e);
	if (rc == 0)
		rc = port_make(&seg, device, &mac, &bridge, e);
	if (rc == 0)
		rc = link_get(seg.nl, MESH_PORT, &port, e);
	if (rc == 0)
		rc = device_tune(device, m->ipv6, e);
	if (rc < 0)
		return rc;
	nl_batch_init(&b);
	link_alias(h, "mesh", NET_MESH, alias);
	link_set_begin(&b, "set up the mesh's interface", 0, device, IFF_UP | IFF_NOARP);
	nl_attr(&b, IFLA_IFALIAS, alias, strlen(alias));
	nl_attr(&b, IFLA_ADDRESS, &mac, sizeof mac);
	nl_attr_u32(&b, IFLA_MTU, bridge.mtu);
	nl_attr_u32(&b, IFLA_GROUP, LINK_GROUP);
	nl_end(&b);
	rc = nl_send(nl, &b, e);
	if (rc < 0)
		return rc;
	link_await_up(seg.netns, seg.nl, port.index);
	return link_get(nl, device, ret, e);
}

/* ---- Routes ---- */

/* Routes through a gateway, so that one neighbour entry serves all nodes and clients. */
static void route_add(struct nl_batch *b, int index, const struct net_prefix *to,
		      const struct net_ip *gateway, uint32_t table)
{
	struct rtmsg rt = {.rtm_family = gateway->family,
			   .rtm_dst_len = to->len,
			   .rtm_protocol = RTPROT_STATIC,
			   .rtm_type = RTN_UNICAST,
			   .rtm_flags = gateway->family == AF_INET ? RTNH_F_ONLINK : 0};

	nl_begin(b, "add a route into the mesh", 0, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &rt,
		 sizeof rt);
	if (to->len)
		nl_attr_ip(b, RTA_DST, &to->ip);
	nl_attr_ip(b, RTA_GATEWAY, gateway);
	nl_attr_u32(b, RTA_OIF, (uint32_t)index);
	nl_attr_u32(b, RTA_TABLE, table);
	nl_end(b);
}

/* The rules claim to be the kernel's, so that systemd-networkd does not remove them as foreign. */
static void policy_rule(struct nl_batch *b, bool add, uint8_t family, uint32_t priority,
			uint32_t mark)
{
	struct fib_rule_hdr rule = {.family = family, .action = FR_ACT_TO_TBL};

	nl_begin(b, "change the routing policy", add ? EEXIST : ENOENT,
		 add ? RTM_NEWRULE : RTM_DELRULE, add ? NLM_F_CREATE | (mark ? NLM_F_EXCL : 0) : 0,
		 &rule, sizeof rule);
	nl_attr_u32(b, FRA_PRIORITY, priority);
	nl_attr_u32(b, FRA_TABLE, mark ? ROUTES : RT_TABLE_LOCAL);
	nl_attr_u8(b, FRA_PROTOCOL, RTPROT_KERNEL);
	if (mark)
		nl_attr_u32(b, FRA_FWMARK, mark);
	nl_end(b);
}

/*
 * A reply must go back to the entry node even if the client is this host, so our rule has to
 * precede the rule for the local table. Rules of equal priority apply in creation order, and
 * deletion removes the first match. Adding a copy of the local rule and then deleting one therefore
 * moves it behind ours without a gap. If another program has moved that rule elsewhere, only our
 * copy is deleted.
 */
static void policy_add(struct nl_batch *b, uint8_t family)
{
	policy_rule(b, true, family, 0, MARK_ANSWER);
	policy_rule(b, true, family, 0, 0);
	policy_rule(b, false, family, 0, 0);
	if (family == AF_INET) /* needed only by the reverse path filter */
		policy_rule(b, true, family, PRIORITY_LAST, MARK_ASKED);
}

static int routes_make(int nl, int index, uint8_t family, uint32_t number, struct err *e)
{
	static const struct net_ip gateway6 = {AF_INET6, {0xfe, 0x80, [15] = 1}};
	const struct net_ip gateway =
		family == AF_INET ? net_mesh_pair(family, number, MESH_NODE_MASK) : gateway6;
	const struct net_prefix own = {net_mesh_pair(family, number, 0),
				       (uint8_t)(net_ip_size(family) * 8)};
	const struct net_prefix exits = {own.ip, own.len - NODE_BITS};
	auto_batch b = {0};
	int rc = link_addr_only(nl, index, family, &own, e);

	if (rc < 0)
		return rc;
	nl_batch_init(&b);
	link_addr_add(&b, index, &own);
	route_add(&b, index, &exits, &gateway, RT_TABLE_MAIN);
	route_add(&b, index, &(struct net_prefix){0}, &gateway, ROUTES);
	policy_add(&b, family);
	return nl_send(nl, &b, e);
}

int mesh_link_make(const struct net_host *h, const struct net_mesh *m, struct err *e)
{
	auto_close int nl = -1;
	struct link device = {0};
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = device_make(h, m, nl, &device, e);
	if (rc == -ENODEV)
		return err_set(e, rc, "one of the mesh's interfaces was removed");
	if (rc == 0)
		rc = routes_make(nl, device.index, AF_INET, m->number, e);
	if (rc < 0 || !m->ipv6 || device.mtu < NET_MTU_MIN_IP6)
		return rc;
	rc = routes_make(nl, device.index, AF_INET6, m->number, e);
	return rc < 0 ? rc : loopback6_allow(device.name, true, e);
}

int mesh_policy_remove(struct err *e)
{
	auto_close int nl = -1;
	auto_batch b = {0};
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	nl_batch_init(&b);
	policy_rule(&b, false, AF_INET, 0, MARK_ANSWER);
	policy_rule(&b, false, AF_INET, PRIORITY_LAST, MARK_ASKED);
	policy_rule(&b, false, AF_INET6, 0, MARK_ANSWER);
	rc = nl_send(nl, &b, e);
	return rc == -EAFNOSUPPORT ? 0 : rc;
}
