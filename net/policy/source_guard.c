/*
 * The nftables rules of an overlay's source guard. See source_guard.h.
 */
#include "net/policy/source_guard.h"

#include <string.h>

#include "base/crypt/crypto.h"
#include "net/overlay/segment.h"
#include "net/policy/table.h"

#define GUARD "bridge " POLICY_TABLE
#define IDENTITY_PREFIX 0x06 /* the first byte: locally administered, and unused by endpoints */
#define NO_IDENTITY "06:00:00:00:00:00"
#define HAS_IDENTITY "@ll,48,8 0x06"
#define OPENS_NOTHING "tcp flags & syn == 0"
#define OWN_SOURCE4 "ether type ip iifname . ether saddr . ip saddr @sources4"
#define OWN_SOURCE6 "ether type ip6 iifname . ether saddr . ip6 saddr @sources6"

/*
 * The sources are looked up twice, because a packet that races with a commit may find nothing.
 *
 * Frames without an identity come from a node that has not yet learned of the first policy, so they
 * must not pass for a named peer at a filter. Neighbour discovery never has an identity.
 */
static const char guard_chains[] =
	"table " GUARD " {\n"
	"counter forged { }\n"
	"chain forged { counter name forged drop; }\n"
	"chain advertisements { }\n"
	"chain from_port6 { meta l4proto != icmpv6 accept\n"
	"  icmpv6 type nd-neighbor-advert jump advertisements\n"
	"  icmpv6 type { nd-neighbor-advert, nd-router-advert, nd-redirect, mld-listener-query } "
	"goto forged\n"
	"  accept; }\n"
	"chain from_tunnel { " OPENS_NOTHING " accept\n"
	"  " HAS_IDENTITY " ip saddr @trusted4 ip saddr . ether saddr != @owners4 goto forged\n"
	"  " HAS_IDENTITY " ip6 saddr @trusted6 ip6 saddr . ether saddr != @owners6 goto forged\n"
	"  " HAS_IDENTITY " accept\n"
	"  icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept\n"
	"  ip saddr @trusted4 ip daddr @filtered4 goto forged\n"
	"  ip6 saddr @trusted6 ip6 daddr @filtered6 goto forged; }\n"
	"chain prerouting { type filter hook prerouting priority -300;\n"
	"  iifname " OVERLAY_TUNNEL " goto from_tunnel\n"
	"  " OWN_SOURCE4 " accept\n"
	"  " OWN_SOURCE6 " goto from_port6\n"
	"  " OWN_SOURCE4 " accept\n"
	"  " OWN_SOURCE6 " goto from_port6\n"
	"  ether type arp iifname . ether saddr . arp saddr ip @sources4 "
	"iifname . arp saddr ether . arp saddr ip @sources4 accept\n"
	"  ip6 saddr :: drop\n" /* the kernel sends these while an interface comes up */
	"  goto forged; }\n"
	"chain to_tunnel { " OPENS_NOTHING " accept\n"
	"  ether type arp accept; icmpv6 type nd-neighbor-solicit accept\n"
	"  ether saddr set ip saddr map @identities4 accept\n"
	"  ether saddr set ip6 saddr map @identities6 accept\n"
	"  ether saddr set " NO_IDENTITY "; }\n"
	"chain postrouting { type filter hook postrouting priority 300;\n"
	"  oifname " OVERLAY_TUNNEL " goto to_tunnel; }\n"
	"}\n";

struct net_mac net_source_identity(const char *service_id)
{
	uint8_t h[SHA256_LEN];

	crypto_sha256(str_or_empty(service_id), strlen(str_or_empty(service_id)), h);
	return (struct net_mac){{IDENTITY_PREFIX, h[0], h[1], h[2], h[3], h[4]}};
}

static void guard_sets_reset(int version, struct buf *ret)
{
	static const struct {
		const char *kind, *name, *before, *after;
	} sets[] = {
		{"set", "sources", "ifname . ether_addr . ", ""},
		{"map", "identities", "", " : ether_addr"},
		{"set", "trusted", "", ""},
		{"set", "filtered", "", ""},
		{"set", "owners", "", " . ether_addr"},
	};

	for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
		buf_addf(ret, "add %s " GUARD " %s%d { type %sipv%d_addr%s; }\n", sets[i].kind,
			 sets[i].name, version, sets[i].before, version, sets[i].after);
		buf_addf(ret, "flush %s " GUARD " %s%d\n", sets[i].kind, sets[i].name, version);
	}
}

static int ip_version(const struct net_ip *ip)
{
	return ip->family == AF_INET ? 4 : 6;
}

static void guard_source_add(const struct net_guarded_port *p, const struct net_ip *ip,
			     struct buf *ret)
{
	char text[NET_IP_TEXT], mac[NET_MAC_TEXT];

	buf_addf(ret, "add element " GUARD " sources%d { \"%s\" . %s . %s }\n", ip_version(ip),
		 p->name, net_mac_format(&p->mac, mac), net_ip_format(ip, text));
	if (ip->family == AF_INET)
		return;
	/* nftables 1.0.6 has no name for the target address of a neighbour advertisement. */
	buf_addf(ret, "add rule " GUARD " advertisements iifname \"%s\" @th,64,128 0x", p->name);
	for (size_t i = 0; i < sizeof ip->b; i++)
		buf_addf(ret, "%02x", ip->b[i]);
	buf_adds(ret, " accept\n");
}

/* Derives the link-local address as the kernel does (RFC 4291, appendix A). */
static struct net_ip link_local_of(const struct net_mac *mac)
{
	const uint8_t *m = mac->b;

	return (struct net_ip){
		AF_INET6, {0xfe, 0x80, [8] = m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]}};
}

static int trusted_order(const void *pa, const void *pb)
{
	const struct net_trusted_peer *a = pa, *b = pb;

	return net_ip_compare(&a->ip, &b->ip);
}

/*
 * Returns whether the table still lists the address's previous owner, or whether a newer container
 * has been given the address.
 */
static bool address_is_contested(const struct net_source_guard *g, const struct net_guarded_port *p,
				 size_t at)
{
	const struct net_trusted_peer key = {.ip = p->ip[at]};
	const struct net_trusted_peer *known =
		g->trusted.n ? bsearch(&key, g->trusted.v, g->trusted.n, sizeof key, trusted_order)
			     : NULL;

	for (const struct net_guarded_port *newer = p + 1; newer < g->ports.v + g->ports.n; newer++)
		if (net_ip_equal(&newer->ip[at], &key.ip))
			return true;
	return known && memcmp(&known->identity, &p->identity, sizeof p->identity) != 0;
}

static void guard_port_add(const struct net_source_guard *g, const struct net_guarded_port *p,
			   struct buf *ret)
{
	const struct net_ip link_local = link_local_of(&p->mac);
	char text[NET_IP_TEXT], identity[NET_MAC_TEXT];

	for (size_t at = 0; at < ARRAY_LEN(p->ip); at++) {
		const struct net_ip *ip = &p->ip[at];

		if (ip->family && p->names_peers)
			buf_addf(ret, "add element " GUARD " filtered%d { %s }\n", ip_version(ip),
				 net_ip_format(ip, text));
		if (!ip->family || address_is_contested(g, p, at))
			continue;
		guard_source_add(p, ip, ret);
		if (ip->family == AF_INET6)
			guard_source_add(p, &link_local, ret);
		buf_addf(ret, "add element " GUARD " identities%d { %s : %s }\n", ip_version(ip),
			 net_ip_format(ip, text), net_mac_format(&p->identity, identity));
	}
}

void net_source_guard_script(struct net_source_guard *g, struct buf *ret)
{
	char text[NET_IP_TEXT], identity[NET_MAC_TEXT];

	if (g->trusted.n)
		qsort(g->trusted.v, g->trusted.n, sizeof *g->trusted.v, trusted_order);
	buf_adds(ret, "add table " GUARD "\nflush table " GUARD "\n");
	guard_sets_reset(4, ret);
	guard_sets_reset(6, ret);
	buf_adds(ret, guard_chains);
	LIST_EACH (p, &g->ports)
		guard_port_add(g, p, ret);
	LIST_EACH (t, &g->trusted) {
		if (t != g->trusted.v && trusted_order(t - 1, t) == 0)
			continue;
		buf_addf(ret, "add element " GUARD " trusted%d { %s }\n", ip_version(&t->ip),
			 net_ip_format(&t->ip, text));
		buf_addf(ret, "add element " GUARD " owners%d { %s . %s }\n", ip_version(&t->ip),
			 text, net_mac_format(&t->identity, identity));
	}
}

int net_source_guard_drops(const char *netns_path, uint64_t *ret)
{
	static const char *const names[] = {"forged", NULL};

	return net_policy_counters_read(netns_path, names, ret);
}
