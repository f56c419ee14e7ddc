/*
 * Generates the nftables scripts for bridge networks.
 */
#include "net/bridge/ruleset.h"

#include "base/limits/network/network.h"
#include "net/bridge/detour.h"
#include "net/bridge/link_local.h"
#include "net/bridge/mesh_filter.h"
#include "net/firewall/guard.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

/*
 * Adds the sets for IP version `v`, which is 4 or 6:
 * - `routed`, `open`: bridges in routed and in nat-unprotected mode.
 * - `subnets`, `shared`: the subnets of our own and of borrowed bridges.
 * - `guests`: our containers on borrowed bridges.
 * - `masq`, `source`: the subnets that get NAT, and fixed source addresses for it.
 * - `direct`: ports that are open for direct routing, added by publish.c.
 */
static void add_family_sets(struct buf *s, const char *tag, int v)
{
	buf_addf(s, "add set inet shoal_%s routed%d { type ifname; }\n", tag, v);
	buf_addf(s, "add set inet shoal_%s open%d { type ifname; }\n", tag, v);
	buf_addf(s, "add set inet shoal_%s subnets%d { type ipv%d_addr; flags interval; }\n", tag,
		 v, v);
	buf_addf(s, "add set inet shoal_%s masq%d { type ipv%d_addr; flags interval; }\n", tag, v,
		 v);
	buf_addf(s, "add set inet shoal_%s shared%d { type ipv%d_addr; flags interval; }\n", tag, v,
		 v);
	buf_addf(s, "add set inet shoal_%s guests%d { type ipv%d_addr . ifname; }\n", tag, v, v);
	buf_addf(s, "add map inet shoal_%s source%d { type ifname : ipv%d_addr; }\n", tag, v, v);
	buf_addf(
		s,
		"add set inet shoal_%s direct%d { type ipv%d_addr . inet_proto . inet_service; }\n",
		tag, v, v);
}

#define DIRECT4 " ip daddr . meta l4proto . th dport @direct4 accept"
#define DIRECT6 " ip6 daddr . meta l4proto . th dport @direct6 accept"

/*
 * Stops containers on isolating bridges, such as the gateway bridge, from posing as outside clients
 * that a network policy admits. A NAT chain sees only the first packet of a flow. The route lookup
 * exempts subnets that the operator routes through a container.
 */
static void add_source_check(struct buf *s, const char *tag)
{
	auto_free char *chain = xasprintf("inet shoal_%s source_check", tag);

	buf_addf(s, "add chain %s { type nat hook prerouting priority -110; }\nflush chain %s\n",
		 chain, chain);
	for (int v = 4; v <= 6; v += 2)
		buf_addf(s,
			 "add rule %s iifgroup %u %s saddr != @subnets%d iifname @bridges "
			 "iifname != @borrowed iifname . iifname != @same "
			 "fib saddr . iif oif missing drop\n",
			 chain, LINK_GROUP, v == 4 ? "ip" : "ip6", v);
}

/*
 * Stops containers from forging VXLAN packets. Their traffic is masqueraded to the node's address,
 * so other nodes would accept it as tunnel traffic from this one. The test of the device's kind
 * spares real tunnel packets the lookup of its name.
 */
static void add_forgery(struct buf *s, const struct net_host *h)
{
	static const char *const callers[][2] = {
		{"input", "{ type filter hook input priority filter; }"},
		{"forward", ""},
	};
	/* A borrowed bridge may also carry the real tunnel traffic between nodes. */
	static const char *const rules[] = {
		"oifname @bridges oifname != @borrowed return",
		"iifname != @borrowed drop",
		"ip saddr . iifname @guests4 drop",
		"ip6 saddr . iifname @guests6 drop",
		"ip saddr 169.254.0.0/16 drop",
		"ip6 saddr fe80::/10 drop",
	};
	auto_free char *antispoof = xasprintf("inet shoal_%s vxlan_antispoof", h->tag);

	if (!h->tunnels)
		return;
	add_source_check(s, h->tag);
	buf_addf(s, "add chain %s\nflush chain %s\n", antispoof, antispoof);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule %s %s\n", antispoof, rules[i]);
	for (size_t i = 0; i < ARRAY_LEN(callers); i++) {
		auto_free char *chain = xasprintf("%s_%s", antispoof, callers[i][0]);

		buf_addf(s, "add chain %s %s\nflush chain %s\n", chain, callers[i][1], chain);
		buf_addf(s,
			 "add rule %s udp dport %u meta iifkind \"bridge\" iifname @bridges "
			 "ct direction original @th,96,24 >= %u goto vxlan_antispoof\n",
			 chain, h->vxlan_port ? h->vxlan_port : NET_VXLAN_PORT, NET_MESH_VNI);
	}
}

static const char *const base_rules[] = {
	"forward iifname . oifname @same accept",
	"forward iifname @internal drop",
	"forward oifname != @bridges accept",
	"forward oifname @internal drop",
	"forward ct state established,related accept",
	"forward ct status dnat accept",
	"forward oifname @borrowed ip daddr . oifname != @guests4 accept",
	"forward oifname @borrowed ip6 daddr . oifname != @guests6 accept",
	("forward oifname @routed4" DIRECT4),
	("forward oifname @routed6" DIRECT6),
	("forward iifname . oifname @trusted" DIRECT4),
	("forward iifname . oifname @trusted" DIRECT6),
	"forward iifname . ip saddr . ip daddr . meta l4proto . th dport @links accept",
	"forward iifname @bridges iifname != @borrowed drop",
	"forward ip saddr . iifname @guests4 drop",
	"forward ip6 saddr . iifname @guests6 drop",
	"forward oifname @routed4 ip protocol icmp accept",
	"forward oifname @routed6 meta nfproto ipv6 meta l4proto icmpv6 accept",
	"forward oifname @open4 meta nfproto ipv4 accept",
	"forward oifname @open6 meta nfproto ipv6 accept",
	"forward drop",
	"postrouting oifname @bridges oifname != @borrowed return",
	"postrouting ip saddr @shared4 ip daddr . oifname @guests4 ct status dnat masquerade",
	"postrouting ip6 saddr @shared6 ip6 daddr . oifname @guests6 ct status dnat masquerade",
	"postrouting ip saddr . oifname @guests4 return",
	"postrouting ip6 saddr . oifname @guests6 return",
	"postrouting ip saddr @shared4 ip saddr . iifname != @guests4 return",
	"postrouting ip6 saddr @shared6 ip6 saddr . iifname != @guests6 return",
	"postrouting ip saddr @masq4 snat ip to iifname map @source4",
	"postrouting ip saddr @masq4 masquerade",
	"postrouting ip6 saddr @masq6 snat ip6 to iifname map @source6",
	"postrouting ip6 saddr @masq6 masquerade",
	NULL,
};

/* Adds the base chains with their rules, and the sets. `flush` first removes existing rules. */
static void add_base(struct buf *s, const char *tag, bool flush)
{
	static const char *const sets[] = {
		"bridges { type ifname; }",
		"borrowed { type ifname; }",
		"internal { type ifname; }",
		"links { type ifname . ipv4_addr . ipv4_addr . inet_proto . inet_service; }",
		"same { type ifname . ifname; }",
		"trusted { type ifname . ifname; }",
		NULL,
	};
	/*
	 * A base chain costs each packet as much as several rules, so each hook has only one. That
	 * of `forward` precedes other firewalls, which must not see a detour's placeholder.
	 */
	static const char *const chains[][2] = {
		{"prerouting", "{ type filter hook prerouting priority -85; policy accept; }"},
		{"forward", "{ type filter hook forward priority -310; policy accept; }"},
		{"postrouting", "{ type nat hook postrouting priority srcnat; policy accept; }"},
		{"detour_begin", ""},
		{"detour_hide", ""},
		{"detour_restore", ""},
		{"from_mesh", ""},
		{"to_mesh", ""},
	};

	buf_addf(s, "add table inet shoal_%s\n", tag);
	for (int i = 0; sets[i] != NULL; i++)
		buf_addf(s, "add set inet shoal_%s %s\n", tag, sets[i]);
	add_family_sets(s, tag, 4);
	add_family_sets(s, tag, 6);
	for (size_t i = 0; i < ARRAY_LEN(chains); i++) {
		buf_addf(s, "add chain inet shoal_%s %s %s\n", tag, chains[i][0], chains[i][1]);
		if (flush)
			buf_addf(s, "flush chain inet shoal_%s %s\n", tag, chains[i][0]);
	}
	detour_rules(s, tag);
	buf_addf(s,
		 "add chain inet shoal_%s vxlan_antispoof_forward\n" /* filled by add_forgery() */
		 "add rule inet shoal_%s forward meta l4proto udp jump vxlan_antispoof_forward\n",
		 tag, tag);
	mesh_filter_rules(s, tag);
	for (int i = 0; base_rules[i] != NULL; i++)
		buf_addf(s, "add rule inet shoal_%s %s\n", tag, base_rules[i]);
}

void nft_base(struct buf *s, const char *tag)
{
	add_base(s, tag, true);
}

void nft_base_with_tunnels(struct buf *s, const struct net_host *h)
{
	add_base(s, h->tag, true);
	add_forgery(s, h);
	link_local_rules(s, h->tag);
}

/* `at` is 0 for IPv4 and 1 for IPv6. `head` is the start of the command, up to the set name. */
static void add_family(struct buf *s, const char *head, const struct net_bridge *b, int at,
		       bool all)
{
	struct net_prefix subnet = net_prefix_subnet(at ? &b->ip6 : &b->ip4);
	enum net_gateway_mode mode = b->access.mode[at];
	char text[NET_PREFIX_TEXT];
	int v = at ? 6 : 4;

	if (subnet.ip.family == 0)
		return;
	buf_addf(s, "%s %s%d { %s }\n", head, b->borrowed ? "shared" : "subnets", v,
		 net_prefix_format(&subnet, text));
	if (all || (b->masquerade && !b->internal && mode != NET_GATEWAY_ROUTED &&
		    mode != NET_GATEWAY_OPEN))
		buf_addf(s, "%s masq%d { %s }\n", head, v, text);
	if (all || mode == NET_GATEWAY_ROUTED)
		buf_addf(s, "%s routed%d { \"%s\" }\n", head, v, b->name);
	if (all || mode == NET_GATEWAY_UNPROTECTED || mode == NET_GATEWAY_OPEN)
		buf_addf(s, "%s open%d { \"%s\" }\n", head, v, b->name);
	if (b->access.source[at].family != 0)
		buf_addf(s, "%s source%d { \"%s\" : %s }\n", head, v, b->name,
			 net_ip_format(&b->access.source[at], text));
}

/* With `all`, includes the sets that the bridge's options exclude, to remove stale elements. */
static void add_elements(struct buf *s, const char *verb, const char *tag,
			 const struct net_bridge *b, bool all)
{
	auto_free char *head = xasprintf("%s element inet shoal_%s", verb, tag);

	buf_addf(s, "%s bridges { \"%s\" }\n", head, b->name);
	if (b->borrowed)
		buf_addf(s, "%s borrowed { \"%s\" }\n", head, b->name);
	if (all || b->internal)
		buf_addf(s, "%s internal { \"%s\" }\n", head, b->name);
	if (all || b->icc)
		buf_addf(s, "%s same { \"%s\" . \"%s\" }\n", head, b->name, b->name);
	for (unsigned i = 0; i < b->access.trusted_count; i++)
		buf_addf(s, "%s trusted { \"%s\" . \"%s\" }\n", head, b->access.trusted[i],
			 b->name);
	add_family(s, head, b, 0, all);
	add_family(s, head, b, 1, all);
}

static int run(struct buf *s, struct err *e)
{
	if (buf_status(s) < 0)
		return err_set(e, -EMSGSIZE, "too many networks for one nftables transaction");
	return nft_run(buf_text(s), e);
}

static int add_fresh(const struct net_host *h, const struct net_bridge *b, struct err *e)
{
	auto_buf first = BUF_INIT(LIMIT_NFT_SCRIPT), more = BUF_INIT(LIMIT_NFT_SCRIPT);
	int rc;

	buf_addf(&first, "create table inet shoal_%s\n", h->tag);
	add_base(&first, h->tag, false);
	add_forgery(&first, h);
	link_local_rules(&first, h->tag);
	add_elements(&first, "add", h->tag, b, false);
	rc = run(&first, e);
	if (rc != -EEXIST)
		return rc;
	add_elements(&more, "add", h->tag, b, false);
	return run(&more, e);
}

int nft_bridge_add(const struct net_host *h, const struct net_bridge *b, bool fresh, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	if (fresh)
		return add_fresh(h, b, e);
	nft_base_with_tunnels(&s, h);
	/* Remove elements left from earlier options in the same transaction. */
	add_elements(&s, "add", h->tag, b, true);
	add_elements(&s, "delete", h->tag, b, true);
	add_elements(&s, "add", h->tag, b, false);
	return run(&s, e);
}

int nft_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	/* Add before deleting, because deleting a missing element would fail the transaction. */
	add_base(&s, h->tag, true);
	add_elements(&s, "add", h->tag, b, true);
	add_elements(&s, "delete", h->tag, b, true);
	return run(&s, e);
}

/*
 * The guard accepts established and DNAT connections of other software, such as dockerd. It also
 * accepts traffic from other bridges, because br_netfilter passes bridged frames through this hook.
 * It ignores a family whose forwarding we did not enable. Its accept rules cannot override the
 * drops of the chain `forward`, which protects the containers.
 */
static void add_guard(struct buf *s, const struct net_host *h)
{
	bool four = guard_is_kept(h, AF_INET), six = guard_is_kept(h, AF_INET6);
	const char *tag = h->tag;
	struct strs exemptions = {0};

	buf_addf(s,
		 "add chain inet shoal_%s " NFT_GUARD " "
		 "{ type filter hook forward priority filter; policy accept; }\n"
		 "flush chain inet shoal_%s " NFT_GUARD "\n",
		 tag, tag);
	buf_addf(s, "add rule inet shoal_%s guard ct state established,related accept\n", tag);
	if (four != six)
		buf_addf(s, "add rule inet shoal_%s guard meta nfproto ipv%d accept\n", tag,
			 four ? 6 : 4);
	buf_addf(s, "add rule inet shoal_%s guard ct status dnat accept\n", tag);
	buf_addf(s, "add rule inet shoal_%s guard ip daddr . oifname @guests4 accept\n", tag);
	buf_addf(s, "add rule inet shoal_%s guard ip6 daddr . oifname @guests6 accept\n", tag);
	guard_exemptions(h, &exemptions);
	STRS_EACH (condition, &exemptions)
		buf_addf(s, "add rule inet shoal_%s guard %s accept\n", tag, condition);
	strs_done(&exemptions);
	buf_addf(s,
		 "add rule inet shoal_%s guard iifgroup != %u oifgroup != %u "
		 "meta iifkind != \"bridge\" drop\n",
		 tag, LINK_GROUP, LINK_GROUP);
}

int nft_guard_add(const struct net_host *h, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	nft_base_with_tunnels(&s, h);
	add_guard(&s, h);
	return run(&s, e);
}

int nft_guard_remove(const struct net_host *h, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);
	int rc;

	buf_addf(&s, "flush chain inet shoal_%s " NFT_GUARD "\n", h->tag);
	buf_addf(&s, "delete chain inet shoal_%s " NFT_GUARD "\n", h->tag);
	rc = run(&s, e);
	return rc == -ENOENT ? 0 : rc;
}

/* Returns 1 if the guard chain must stay, 0 if not, or -errno. */
static int guard_is_needed(const struct net_host *h, const struct net_rules *r, struct err *e)
{
	auto_free char *request = xasprintf("list chain inet shoal_%s " NFT_GUARD "\n", h->tag);
	int rc;

	if (r->guard || guard_is_kept(h, AF_INET) || guard_is_kept(h, AF_INET6))
		return 1;
	rc = nft_run(request, e);
	return rc == -ENOENT ? 0 : rc < 0 ? rc : 1;
}

static void add_members(struct buf *s, const char *tag, const struct net_members *m)
{
	char text[NET_IP_TEXT], to[NET_IP_TEXT];

	LIST_EACH (g, &m->borrowers)
		buf_addf(s, "add element inet shoal_%s guests%d { %s . \"%s\" }\n", tag,
			 g->ip.family == AF_INET ? 4 : 6, net_ip_format(&g->ip, text), g->bridge);
	if (m->openings.n == 0)
		return;
	buf_addf(s, "add element inet shoal_%s links {\n", tag);
	LIST_EACH (o, &m->openings)
		buf_addf(s, "\"%s\" . %s . %s . %s . %u,\n", m->bridge,
			 net_ip_format(&o->from, text), net_ip_format(&o->to, to),
			 net_port_protocol_name(o->protocol), o->port);
	buf_adds(s, "}\n");
}

int nft_members_set(const struct net_host *h, const struct net_members *m, struct err *e)
{
	static const char *const sets[] = {"guests4", "guests6", "links"};
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	add_base(&s, h->tag, true);
	for (size_t i = 0; i < ARRAY_LEN(sets); i++)
		buf_addf(&s, "flush set inet shoal_%s %s\n", h->tag, sets[i]);
	add_members(&s, h->tag, m);
	link_local_exemptions(&s, h->tag, m);
	return run(&s, e);
}

/*
 * route_localnet stays set after the ports are gone, so the rule that protects 127.0.0.1 must too.
 */
static bool routes_localnet(const struct net_rules *r)
{
	for (size_t i = 0; i < r->bridge_count; i++) {
		auto_free char *key = xasprintf("ipv4/conf/%s/route_localnet", r->bridges[i].name);

		if (sysctl_read(key) > 0)
			return true;
	}
	return false;
}

int nft_reset(const struct net_host *h, const struct net_rules *r, struct err *e)
{
	bool forwards = r->bridge_count > 0 || r->mesh;
	int guard = forwards && h->forward_guard ? guard_is_needed(h, r, e) : 0;
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT + r->port_count * NFT_PORT_BYTES);

	if (guard < 0)
		return guard;
	buf_addf(&s, "add table inet shoal_%s\ndelete table inet shoal_%s\n", h->tag, h->tag);
	if (forwards)
		nft_base_with_tunnels(&s, h);
	for (size_t i = 0; i < r->bridge_count; i++)
		add_elements(&s, "add", h->tag, &r->bridges[i], false);
	add_members(&s, h->tag, &r->members);
	if (forwards && r->members.link_local.n)
		link_local_exemptions(&s, h->tag, &r->members);
	if (r->port_count > 0 || routes_localnet(r))
		nft_ports(&s, h, r->ports, r->port_count);
	if (!forwards)
		guard_forget(h);
	if (guard)
		add_guard(&s, h);
	return run(&s, e);
}
