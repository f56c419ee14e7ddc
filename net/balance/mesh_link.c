/*
 * The host's mesh interface and its routing.
 *
 * The interface does not resolve neighbours. Instead, the overlay's bridge sets each packet's
 * destination MAC to that of the node in its pair address.
 */
#include "net/balance/mesh_link.h"

#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "net/balance/mesh_bypass.h"
#include "net/firewall/loopback6.h"
#include "net/kernel/netns.h"
#include "net/kernel/policy.h"
#include "net/overlay/segment.h"

#define ROUTES 29544u /* the mesh's routing table; scripts in deploy/ also use it */

/*
 * The interface's IPv4 sysctls that must be on. With the first, the reverse path filter finds its
 * route by MARK_MESH, so rp_filter may have any value. The others are for the host as a client.
 */
static const char *const switches[] = {"src_valid_mark", "accept_local", "route_localnet"};

struct net_ip net_mesh_pair(uint8_t family, uint32_t entry, uint32_t exit)
{
	struct net_ip ip = {.family = family};
	uint32_t low = MESH_PAIR_BASE | entry << MESH_NODE_BITS | exit;

	if (family == AF_INET6)
		ip = (struct net_ip){AF_INET6, {0xfd, 0x73, 0x68, 0x6f, 0x61, 0x6c}};
	for (unsigned i = 0; i < 4; i++)
		ip.b[(family == AF_INET6 ? 15 : 3) - i] = (uint8_t)(low >> 8 * i);
	return ip;
}

bool net_mesh_is_pair(const struct net_ip *ip)
{
	const struct net_prefix all = {net_mesh_pair(ip->family, 0, 0),
				       (uint8_t)(net_ip_size(ip->family) * 8 - 2 * MESH_NODE_BITS)};

	return net_prefix_contains(&all, ip);
}

bool net_mesh_is_route(const struct net_prefix *p)
{
	const unsigned bits = net_ip_size(p->ip.family) * 8;
	const struct net_prefix exits = {p->ip, (uint8_t)(bits - MESH_NODE_BITS)};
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
	(void)snprintf(ret, NET_IFNAME_MAX, MESH_DEVICE, h->tag);
}

/* ---- The interface ---- */

/* The port is in hairpin mode, because a node can be its own exit node. */
static int port_make(const struct segment *seg, const char *device, const struct net_mac *mac,
		     const struct link *bridge, struct err *e)
{
	auto_close int host = netns_self(e);
	struct ifinfomsg ifi = {0};
	auto_batch b = NL_BATCH_INIT;

	if (host < 0)
		return host;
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
	link_port_set(&b, "set up the mesh's bridge port", 0, MESH_PORT, false, true);
	return nl_send(seg->nl, &b, e);
}

static int device_tune(const char *device, bool ipv6, struct err *e)
{
	int rc = link_ip6_set(device, ipv6, e);

	for (size_t i = 0; i < ARRAY_LEN(switches) && rc == 0; i++) {
		auto_free char *key = xasprintf("ipv4/conf/%s/%s", device, switches[i]);

		rc = sysctl_write(key, "1", e);
	}
	return rc;
}

/* A missing device is for the drift check to report. */
static void bypass_try(const struct segment *seg, uint32_t number)
{
	struct err e = ERR_INIT;
	int rc = mesh_bypass_install(seg, number, &e);

	if (rc < 0 && rc != -ENODEV)
		log_info("the routing mesh runs without its fast path, which needs BPF and the "
			 "kernel modules sch_ingress and cls_bpf: %s",
			 err_text(&e));
}

static int device_make(const struct net_host *h, const struct net_mesh *m, int nl, struct link *ret,
		       struct err *e)
{
	const struct net_mac mac = net_mesh_mac(m->number);
	char device[NET_IFNAME_MAX], alias[LINK_ALIAS_MAX];
	auto_segment seg = SEGMENT_INIT;
	struct link bridge = {0}, port = {0};
	auto_batch b = NL_BATCH_INIT;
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
	bypass_try(&seg, m->number);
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

static struct net_prefix own_address(uint8_t family, uint32_t number)
{
	return (struct net_prefix){net_mesh_pair(family, number, 0),
				   (uint8_t)(net_ip_size(family) * 8)};
}

/* Returns the pair addresses of all exit nodes, as seen from this entry node. */
static struct net_prefix exits_prefix(uint8_t family, uint32_t number)
{
	struct net_prefix exits = own_address(family, number);

	exits.len -= MESH_NODE_BITS;
	return exits;
}

static bool is_mesh_rule(const struct policy_rule *rule)
{
	return rule->table == ROUTES || rule->mark == MARK_MESH;
}

static bool is_local_rule(const struct policy_rule *rule)
{
	return rule->table == RT_TABLE_LOCAL && !rule->mark && !rule->from.len && !rule->to.len &&
	       !*rule->iif && !rule->other;
}

/*
 * Lists our rules as they are and as they must be, in order:
 * - A marked packet from the mesh goes to this host or to a task.
 * - Any other lookup with the mark leads into the mesh. That serves the replies, and the reverse
 *   path filter's check of the requests.
 * - The kernel's rule for the local table comes only then, because the client may be this host.
 * - Pair addresses lead into the mesh, whatever the host's own rules say.
 * - So do the HTTP proxy's path addresses, but never for a packet that the host forwards.
 *
 * A new rule goes behind those of equal priority. So at priority 0, the lists include the local
 * rule and the foreign rules after it, which are thereby moved behind ours in their order.
 *
 * Because of our rules, the kernel gives priority 0 to a rule that is added without one, and puts
 * it behind the earlier ones instead of ahead of them. wg-quick would then send even local subnets
 * into its tunnel, so its "lookup main suppress_prefixlength 0" is moved ahead of those rules.
 */
static int policy_read(int nl, const struct link *device, const struct net_prefix *exits,
		       bool paths, struct policy_rules *was, struct policy_rules *is, struct err *e)
{
	static const uint32_t tables[] = {RT_TABLE_LOCAL, RT_TABLE_MAIN, ROUTES};
	const uint8_t family = exits->ip.family;
	auto_policy all = {0}, last = {0};
	bool after_local = false;
	int rc = policy_list(nl, family, &all, e);

	for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
		struct policy_rule rule = {.family = family, .table = tables[i], .mark = MARK_MESH};

		if (rule.table != ROUTES)
			memcpy(rule.iif, device->name, sizeof rule.iif);
		*LIST_ADD(is) = rule;
	}
	LIST_EACH (rule, &all) {
		bool local = !after_local && is_local_rule(rule);
		bool moves = (local || after_local) && !rule->priority && !is_mesh_rule(rule);
		bool early = local || (rule->skips_default && rule->table == RT_TABLE_MAIN);

		if (moves || is_mesh_rule(rule))
			*LIST_ADD(was) = *rule;
		if (moves && early)
			*LIST_ADD(is) = *rule;
		else if (moves)
			*LIST_ADD(&last) = *rule;
		if (local)
			*LIST_ADD(is) = (struct policy_rule){.family = family,
							     .priority = rule->priority,
							     .table = ROUTES,
							     .to = *exits};
		if (local && paths && family == AF_INET)
			*LIST_ADD(is) = (struct policy_rule){.family = family,
							     .priority = rule->priority,
							     .table = ROUTES,
							     .to = NET_PATH_PREFIX,
							     .iif = "lo"};
		after_local |= local;
	}
	LIST_EACH (rule, &last)
		*LIST_ADD(is) = *rule;
	return rc;
}

static int routes_make(int nl, const struct link *device, uint8_t family, const struct net_mesh *m,
		       struct err *e)
{
	static const struct net_ip gateway6 = {AF_INET6, {0xfe, 0x80, [15] = 1}};
	const struct net_ip gateway =
		family == AF_INET ? net_mesh_pair(family, m->number, MESH_NODE_MASK) : gateway6;
	const struct net_prefix own = own_address(family, m->number);
	const struct net_prefix exits = exits_prefix(family, m->number);
	auto_policy was = {0}, is = {0};
	auto_batch b = NL_BATCH_INIT;
	int rc = link_addr_only(nl, device->index, family, &own, e);

	if (rc < 0)
		return rc;
	link_addr_add(&b, device->index, &own);
	route_add(&b, device->index, &exits, &gateway, RT_TABLE_MAIN);
	route_add(&b, device->index, &(struct net_prefix){0}, &gateway, ROUTES);
	rc = nl_send(nl, &b, e);
	if (rc == 0)
		rc = policy_read(nl, device, &exits, m->paths, &was, &is, e);
	return rc < 0 || policy_equal(&was, &is) ? rc : policy_replace(nl, &was, &is, e);
}

static bool carries_ipv6(const struct net_mesh *m, const struct link *device)
{
	return m->ipv6 && device->mtu >= NET_MTU_MIN_IP6;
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
		rc = routes_make(nl, &device, AF_INET, m, e);
	if (rc < 0 || !carries_ipv6(m, &device))
		return rc;
	rc = routes_make(nl, &device, AF_INET6, m, e);
	return rc < 0 ? rc : loopback6_allow(device.name, true, e);
}

int mesh_policy_remove(struct err *e)
{
	auto_close int nl = -1;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	for (int v6 = 0; v6 < 2 && rc == 0; v6++) {
		auto_policy all = {0}, ours = {0};

		rc = policy_list(nl, v6 ? AF_INET6 : AF_INET, &all, e);
		LIST_EACH (rule, &all)
			if (is_mesh_rule(rule))
				*LIST_ADD(&ours) = *rule;
		if (rc == 0)
			rc = policy_replace(nl, &ours, &(struct policy_rules){0}, e);
	}
	return rc;
}

/* ---- Drift ---- */

/* Checks the veth pair. Returns 1 if it must be set up again, 0 if not, or -errno. */
static int device_check(const struct net_host *h, const struct net_mesh *m, int nl,
			struct net_drift *d, struct link *ret, struct err *e)
{
	char name[NET_IFNAME_MAX], alias[LINK_ALIAS_MAX];
	struct link_want outer = {.name = name,
				  .alias = alias,
				  .flags = IFF_NOARP,
				  .group = LINK_GROUP,
				  .mac = net_mesh_mac(m->number)};
	struct link_want inner = {.name = MESH_PORT, .label = "the routing mesh's bridge port"};
	auto_segment seg = SEGMENT_INIT;
	struct link bridge = {0}, port = {0};
	int rc = segment_open(h, &(struct net_segment){.overlay = NET_MESH}, &seg, e);

	if (rc == 0)
		rc = link_get(seg.nl, OVERLAY_BRIDGE, &bridge, e);
	if (rc < 0) /* a missing namespace or bridge is for the overlay's check to report */
		return rc == -ENOENT || rc == -ENODEV ? 0 : rc;
	net_mesh_device(h, name);
	link_alias(h, "mesh", NET_MESH, alias);
	outer.mtu = inner.mtu = bridge.mtu;
	inner.master = bridge.index;
	rc = drift_link(d, nl, &outer, ret, e);
	if (rc == 0)
		rc = drift_link(d, seg.nl, &inner, &port, e);
	if (rc == -ENODEV) {
		auto_free char *object = xasprintf("interface %s", name);

		*ret = (struct link){0};
		return drift_found(d, object, "is missing");
	}
	if (rc == 0 && !port.hairpin)
		return drift_found(d, inner.label, "is not in hairpin mode");
	return rc;
}

static int route_check(int nl, const struct link *device, uint32_t table,
		       const struct net_prefix *to, struct net_drift *d, struct err *e)
{
	char text[NET_PREFIX_TEXT];
	auto_free char *object =
		xasprintf("the routing mesh's route to %s", net_prefix_format(to, text));
	int rc = route_exists(nl, table, device->index, to, e);

	return rc ? MIN_OF(rc, 0) : drift_found(d, object, "is missing");
}

/* Returns 1 if the family's address, routes and rules must be set up again, 0 if not, or -errno. */
static int routes_check(int nl, const struct link *device, uint8_t family, const struct net_mesh *m,
			struct net_drift *d, struct err *e)
{
	const struct net_prefix own = own_address(family, m->number), all = {.ip.family = family};
	const struct net_prefix exits = exits_prefix(family, m->number);
	auto_free char *policy =
		xasprintf("the routing mesh's IPv%d policy rules", family == AF_INET ? 4 : 6);
	auto_free char *address =
		xasprintf("the IPv%d address of %s", family == AF_INET ? 4 : 6, device->name);
	struct net_prefix placeholder;
	auto_policy was = {0}, is = {0};
	int rc = link_addr_has(nl, device->index, &own, e);

	if (rc <= 0)
		return rc < 0 ? rc : drift_found(d, address, "is missing");
	rc = route_check(nl, device, RT_TABLE_MAIN, &exits, d, e);
	if (rc == 0)
		rc = route_check(nl, device, ROUTES, &all, d, e);
	if (rc == 0 && family == AF_INET6 &&
	    net_prefix_parse(LOOPBACK6_PLACEHOLDER "/128", &placeholder) == 0)
		rc = route_check(nl, device, RT_TABLE_LOCAL, &placeholder, d, e);
	if (rc == 0)
		rc = policy_read(nl, device, &exits, m->paths, &was, &is, e);
	if (rc == 0 && !policy_equal(&was, &is))
		return drift_found(d, policy, "are missing or out of order");
	return rc;
}

int net_mesh_check(const struct net_host *h, const struct net_mesh *m, struct net_drift *d,
		   struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int nl = -1;
	struct link device = {0};
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = device_check(h, m, nl, d, &device, e);
	if (device.index)
		drift_watch(d, device.index);
	for (size_t i = 0; i < ARRAY_LEN(switches) && rc == 0 && device.index; i++) {
		auto_free char *key = xasprintf("ipv4/conf/%s/%s", device.name, switches[i]);

		rc = drift_sysctl(d, key, 1, e);
	}
	if (rc == 0 && device.index)
		rc = routes_check(nl, &device, AF_INET, m, d, e);
	if (rc == 0 && carries_ipv6(m, &device))
		rc = routes_check(nl, &device, AF_INET6, m, d, e);
	return rc > 0 ? mesh_link_make(h, m, e) : rc;
}
