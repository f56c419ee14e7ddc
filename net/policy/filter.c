/*
 * The nftables rules in a task's namespace. See filter.h.
 *
 * TCP is filtered without state: only a SYN without ACK can open a connection, so only that is
 * checked. This saves the cost of connection tracking, which also could not tell the direction of
 * a connection that is older than the policy. Other protocols are tracked, to recognise replies.
 */
#include "net/policy/filter.h"

#include "net/kernel/link.h"
#include "net/policy/table.h"

/* Its connections stay tracked, because in a user namespace they are redirected with NAT. */
#define DNS_SERVER "127.0.0.11"

/* The name is that of both the chain and its counter. */
static const struct filter_side {
	const char *name, *hook, *interface, *peer;
} sides[NETPOLICY_DIRECTIONS] = {
	[NETPOLICY_FROM] = {"incoming", "prerouting", "iif", "saddr"},
	[NETPOLICY_TO] = {"outgoing", "postrouting", "oif", "daddr"},
};

void net_filter_done(struct net_filter *f)
{
	LIST_EACH (a, &f->allowances)
		free(a->peers.v);
	free(f->allowances.v);
}

/* Adds a rule that accepts `match` with the peers of one family, if there are any. */
static void accept_rule_add(const struct net_allowance *a, uint8_t family, const char *match,
			    struct buf *ret)
{
	const struct filter_side *side = &sides[a->direction];
	char text[NET_PREFIX_TEXT];
	size_t n = 0;

	LIST_EACH (peer, &a->peers) {
		bool single = peer->len == net_ip_size(family) * 8;

		if (peer->ip.family != family)
			continue;
		if (!n++)
			buf_addf(ret, "  %sname \"%s\" %s %s %s { ", side->interface, a->ifname,
				 match, family == AF_INET ? "ip" : "ip6", side->peer);
		buf_addf(ret, "%s, ",
			 single ? net_ip_format(&peer->ip, text) : net_prefix_format(peer, text));
	}
	if (n)
		buf_adds(ret, "} accept\n");
}

static void allowance_rules_add(const struct net_allowance *a, struct buf *ret)
{
	auto_free char *ports = NULL;

	if (a->protocol && a->first == a->last)
		ports = xasprintf("%s dport %u", a->protocol, a->first);
	else if (a->protocol)
		ports = xasprintf("%s dport %u-%u", a->protocol, a->first, a->last);
	accept_rule_add(a, AF_INET, str_or_empty(ports), ret);
	accept_rule_add(a, AF_INET6, str_or_empty(ports), ret);
	if (!ports || !a->pings)
		return;
	accept_rule_add(a, AF_INET, "icmp type echo-request", ret);
	accept_rule_add(a, AF_INET6, "icmpv6 type echo-request", ret);
}

/* The chain runs after connection tracking, and before the redirect to the PROXY protocol relay. */
static void side_chain_add(const struct net_filter *f, enum netpolicy_direction d, struct buf *ret)
{
	const struct filter_side *side = &sides[d];

	buf_addf(ret,
		 "counter %s { }\n"
		 "chain %s { type filter hook %s priority mangle;\n"
		 "  tcp flags & (syn | ack) != syn accept\n"
		 "  %s lo accept\n"
		 "  meta l4proto != tcp ct direction reply accept\n",
		 side->name, side->name, side->hook, side->interface);
	LIST_EACH (a, &f->allowances)
		if (a->direction == d && link_name_check(a->ifname, NULL) == 0)
			allowance_rules_add(a, ret);
	buf_addf(
		ret,
		"  icmp type { destination-unreachable, time-exceeded, parameter-problem } accept\n"
		"  icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, "
		"parameter-problem, nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit, "
		"mld-listener-query, mld-listener-report, mld2-listener-report } accept\n"
		"  meta l4proto igmp accept\n"
		"  counter name %s drop; }\n",
		side->name);
}

/* Flushing keeps the chains hooked and the counters' values. */
void net_filter_script(const struct net_filter *f, struct buf *ret)
{
	buf_adds(ret, "add table inet " POLICY_TABLE "\nflush table inet " POLICY_TABLE "\n"
		      "table inet " POLICY_TABLE " {\n");
	if (!f->tracks_tcp)
		buf_adds(ret, "chain untracked_in { type filter hook prerouting priority raw;\n"
			      "  meta l4proto tcp notrack; }\n"
			      "chain untracked_out { type filter hook output priority raw;\n"
			      "  oif lo ip daddr " DNS_SERVER " accept\n"
			      "  oif lo ip saddr " DNS_SERVER " accept\n"
			      "  meta l4proto tcp notrack; }\n");
	for (enum netpolicy_direction d = 0; d < NETPOLICY_DIRECTIONS; d++)
		if (f->restricts[d])
			side_chain_add(f, d, ret);
	buf_adds(ret, "}\n");
}

int net_filter_drops(int64_t pid, uint64_t ret[NETPOLICY_DIRECTIONS])
{
	auto_free char *path = xasprintf("/proc/%d/ns/net", (int)pid);
	const char *const names[] = {sides[0].name, sides[1].name, NULL};

	return net_policy_counters_read(path, names, ret);
}
