/*
 * Generates the rules that keep containers from link-local addresses. See link_local.h.
 */
#include "net/bridge/link_local.h"

#include "base/mem.h"

#define LINK_LOCAL "169.254.0.0/16"

static void exemptions_declare(struct buf *s, const char *tag)
{
	buf_addf(s, "add set inet shoal_%s link_local { type ipv4_addr . ifname; }\n", tag);
}

/*
 * A NAT chain sees only the first packet of a flow. This one precedes DNAT, with which credential
 * agents on the host take over a link-local address.
 */
void link_local_rules(struct buf *s, const char *tag)
{
	static const char *const rules[] = {
		"ip daddr != " LINK_LOCAL " return",
		"iifname != @bridges return",
		"iifname @borrowed ip saddr . iifname != @guests4 return",
		"ip saddr . iifname @link_local return",
		"udp dport 53 return",
		"tcp dport 53 return",
		"udp dport 123 return",
		/* A network may have a link-local subnet. */
		"ip daddr @subnets4 return",
		/*
		 * br_netfilter passes the frames between containers with --link-local-ip through
		 * this hook. Such a source gets no NAT, and so no reply from beyond its bridge.
		 */
		"ip saddr " LINK_LOCAL " ip saddr != @subnets4 return",
		"meta nfproto ipv4 drop",
	};
	auto_free char *chain = xasprintf("inet shoal_%s link_local_check", tag);

	exemptions_declare(s, tag);
	buf_addf(s, "add chain %s { type nat hook prerouting priority -111; }\nflush chain %s\n",
		 chain, chain);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule %s %s\n", chain, rules[i]);
}

void link_local_exemptions(struct buf *s, const char *tag, const struct net_members *m)
{
	char text[NET_IP_TEXT];

	exemptions_declare(s, tag);
	buf_addf(s, "flush set inet shoal_%s link_local\n", tag);
	if (m->link_local.n == 0)
		return;
	buf_addf(s, "add element inet shoal_%s link_local {\n", tag);
	LIST_EACH (c, &m->link_local)
		buf_addf(s, "%s . \"%s\",\n", net_ip_format(&c->ip, text), c->bridge);
	buf_adds(s, "}\n");
}
