/*
 * Generates the rules that keep containers from link-local addresses. See link_local.h.
 */
#include "net/bridge/link_local.h"

#include "base/mem.h"
#include "base/metadata_addr.h"

static void exemptions_declare(struct buf *s, const char *tag)
{
	buf_addf(s,
		 "add set inet shoal_%s link_local { type ipv4_addr . ifname; }\n"
		 "add set inet shoal_%s link_local6 { type ipv6_addr . ifname; }\n",
		 tag, tag);
}

/* Appends the rule that passes all other destinations of this family. */
static void ranges_rule_add(struct buf *s, const char *chain, uint8_t family)
{
	const struct net_prefix *range;
	char text[NET_PREFIX_TEXT];

	buf_addf(s, "add rule %s %s daddr != { ", chain, family == AF_INET ? "ip" : "ip6");
	for (size_t i = 0; (range = metadata_range(i)); i++)
		if (range->ip.family == family)
			buf_addf(s, "%s, ", net_prefix_format(range, text));
	buf_adds(s, "} return\n");
}

/*
 * A NAT chain sees only the first packet of a flow. This one precedes DNAT, with which credential
 * agents on the host take over a link-local address.
 */
void link_local_rules(struct buf *s, const char *tag)
{
	static const char *const rules[] = {
		"iifname != @bridges return",
		"iifname @borrowed ip saddr . iifname != @guests4 return",
		"iifname @borrowed ip6 saddr . iifname != @guests6 return",
		"ip saddr . iifname @link_local return",
		"ip6 saddr . iifname @link_local6 return",
		"udp dport 53 return",
		"tcp dport 53 return",
		"udp dport 123 return",
		/* A network's subnet may include such addresses. */
		"ip daddr @subnets4 return",
		"ip6 daddr @subnets6 return",
		/*
		 * br_netfilter passes the frames between containers with --link-local-ip through
		 * this hook. Such a source gets no NAT, and so no reply from beyond its bridge.
		 */
		"ip saddr 169.254.0.0/16 ip saddr != @subnets4 return",
		"drop",
	};
	auto_free char *chain = xasprintf("inet shoal_%s link_local_check", tag);

	exemptions_declare(s, tag);
	buf_addf(s, "add chain %s { type nat hook prerouting priority -111; }\nflush chain %s\n",
		 chain, chain);
	ranges_rule_add(s, chain, AF_INET);
	ranges_rule_add(s, chain, AF_INET6);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule %s %s\n", chain, rules[i]);
}

static void exemptions_replace(struct buf *s, const char *tag, const struct net_members *m,
			       uint8_t family)
{
	const char *set = family == AF_INET ? "link_local" : "link_local6";
	char text[NET_IP_TEXT];
	size_t n = 0;

	buf_addf(s, "flush set inet shoal_%s %s\n", tag, set);
	LIST_EACH (c, &m->link_local) {
		if (c->ip.family != family)
			continue;
		if (n++ == 0)
			buf_addf(s, "add element inet shoal_%s %s {\n", tag, set);
		buf_addf(s, "%s . \"%s\",\n", net_ip_format(&c->ip, text), c->bridge);
	}
	if (n)
		buf_adds(s, "}\n");
}

void link_local_exemptions(struct buf *s, const char *tag, const struct net_members *m)
{
	exemptions_declare(s, tag);
	exemptions_replace(s, tag, m, AF_INET);
	exemptions_replace(s, tag, m, AF_INET6);
}
