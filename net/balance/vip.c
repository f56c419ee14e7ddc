/*
 * The nftables rules for virtual IPs.
 *
 * A task replies to its client directly across the bridge, where connection tracking would not see
 * the reply and could not undo the DNAT. So a bridge table diverts the traffic of known clients
 * through the router. Containers that never use a virtual IP stay bridged, and br_netfilter, which
 * affects every bridge on the host, is not needed.
 */
#include "net/balance/vip.h"

#include <linux/if_link.h>
#include <string.h>

#include "base/limits/network/balancer.h"
#include "base/limits/network/network.h"
#include "net/balance/balance_script.h"
#include "net/kernel/netns.h"
#include "net/overlay/segment.h"

#define CLIENT_KEPT "6d" /* longer than conntrack keeps an idle connection */

/* A task that is balanced to itself is masqueraded, or it would drop packets from its address. */
static void vip_base(const void *arg, uint8_t family, struct buf *ret)
{
	buf_adds(ret, "map vips { type $addr : mark; }\n"
		      "set selves { type $addr . $addr; }\n"
		      "chain prerouting { type nat hook prerouting priority dstnat;\n"
		      "  meta mark set $ip daddr map @vips goto select_backend; }\n"
		      "chain postrouting { type nat hook postrouting priority srcnat;\n"
		      "  meta mark set 0 $ip saddr . $ip daddr @selves masquerade; }\n");
	if (family == AF_INET6)
		buf_adds(ret, "chain drop_redirects { type filter hook output priority filter;\n"
			      "  icmpv6 type nd-redirect drop; }\n");
}

static void vip_items(const struct net_service *s, struct balance_items *ret)
{
	const struct balance_pool pool = {
		.name = "tasks", .mark = MARK_TASKS + s->number, .ends = &s->tasks};
	char text[NET_IP_TEXT];

	balance_item(ret, "vips", "%s : 0x%x", net_ip_format(&s->vip, text), pool.mark);
	balance_pool(ret, s, &pool);
	LIST_EACH (end, &s->tasks)
		if (end->here && net_ip_format(&end->ip, text))
			balance_item(ret, "selves", "%s . %s", text, text);
}

static void divert_subnet(const struct net_prefix *gateway, const char *mac, struct buf *ret)
{
	struct net_prefix subnet = net_prefix_subnet(gateway);
	auto_buf rules = BUF_INIT(LIMIT_NFT_SCRIPT);
	char text[NET_PREFIX_TEXT];

	net_prefix_format(&subnet, text);
	buf_addf(&rules,
		 "ether daddr %s $ip saddr %s update @clients_$ip { $ip saddr } accept\n"
		 "$ip daddr @clients_$ip goto to_router\n"
		 "$ip saddr @clients_$ip $ip daddr %s goto to_router\n",
		 mac, text, text);
	balance_text(ret, gateway->ip.family, buf_text(&rules));
}

/* Flushes the table instead of deleting it, because open connections depend on the client sets. */
static void divert_script(const char *tag, const struct net_vips *v, struct buf *ret)
{
	char mac[NET_MAC_TEXT];

	net_mac_format(&NET_VIP_MAC, mac);
	buf_addf(ret, "add table bridge shoal_%s\nflush table bridge shoal_%s\n", tag, tag);
	buf_addf(ret, "table bridge shoal_%s {\n", tag);
	for (int v6 = 0; v6 < 2; v6++) {
		balance_text(ret, v6 ? AF_INET6 : AF_INET, "set clients_$ip { type $addr; ");
		buf_addf(ret, "flags dynamic, timeout; timeout " CLIENT_KEPT "; size %u; }\n",
			 LIMIT_BALANCE_CLIENTS);
	}
	buf_addf(ret,
		 "chain to_router { ip ttl 1 accept; ip6 hoplimit 1 accept\n"
		 "  meta pkttype other meta l4proto { tcp, udp, sctp, icmp, icmpv6 }"
		 "  ether daddr set %s meta pkttype set host; }\n"
		 "chain prerouting { type filter hook prerouting priority filter;\n"
		 "  icmpv6 type nd-router-solicit - nd-redirect accept\n",
		 mac);
	LIST_EACH (gateway, &v->gateways)
		divert_subnet(gateway, mac, ret);
	buf_adds(ret, "}\n}\n");
}

static int router_address(const struct net_vips *v, bool v6, struct err *e)
{
	/*
	 * Without a link-local address, the kernel does not solicit neighbours for forwarded
	 * packets.
	 */
	static const struct net_prefix link_local = {{AF_INET6, {0xfe, 0x80, [15] = 1}}, 64};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	struct link bridge;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	rc = link_get(nl, OVERLAY_BRIDGE, &bridge, e);
	if (rc < 0)
		return rc == -ENODEV ? err_set(e, rc, "the network has no bridge") : rc;
	link_set_begin(&b, "set a bridge's MAC address", bridge.index, OVERLAY_BRIDGE, 0);
	nl_attr(&b, IFLA_ADDRESS, &NET_VIP_MAC, sizeof(struct net_mac));
	nl_end(&b);
	LIST_EACH (gateway, &v->gateways)
		link_addr_add(&b, bridge.index, gateway);
	if (v6)
		link_addr_add(&b, bridge.index, &link_local);
	return nl_send(nl, &b, e);
}

static const struct {
	const char *key;
	bool on;
} router_settings[] = {
	{"ipv4/ip_forward", true},
	{"ipv4/conf/" OVERLAY_BRIDGE "/forwarding", true},
	{"ipv4/conf/all/rp_filter", false},
	{"ipv4/conf/" OVERLAY_BRIDGE "/rp_filter", false},
	{"ipv4/conf/all/send_redirects", false},
	{"ipv4/conf/" OVERLAY_BRIDGE "/send_redirects", false},
	{"ipv6/conf/all/forwarding", true},
	/* Otherwise an out-of-window segment passes untranslated and provokes a reset. */
	{"netfilter/nf_conntrack_tcp_be_liberal", true},
};

static int router_make(const struct net_vips *v, bool v6, struct err *e)
{
	int rc = v6 ? link_ip6_set(OVERLAY_BRIDGE, true, e) : 0;

	for (size_t i = 0; i < ARRAY_LEN(router_settings) && (rc == 0 || rc == -ENOENT); i++)
		rc = sysctl_write(router_settings[i].key, router_settings[i].on ? "1" : "0", e);
	return rc < 0 && rc != -ENOENT ? rc : router_address(v, v6, e);
}

/* Returns 1 if the router in this thread's namespace is complete, 0 if not, or -errno. */
static int router_is_whole(const struct net_vips *v, int nl, const struct link *bridge,
			   struct err *e)
{
	int rc = memcmp(&bridge->mac, &NET_VIP_MAC, sizeof bridge->mac) == 0;

	for (size_t i = 0; i < ARRAY_LEN(router_settings) && rc > 0; i++) {
		int now = sysctl_read(router_settings[i].key);

		rc = now < 0 || now == router_settings[i].on;
	}
	for (size_t i = 0; i < v->gateways.n && rc > 0; i++)
		rc = link_addr_has(nl, bridge->index, &v->gateways.v[i], e);
	return rc;
}

int net_vips_check(const struct net_host *h, const struct net_vips *v, struct net_drift *d,
		   struct err *e)
{
	auto_free char *object = xasprintf("the router of overlay %.12s", v->overlay);
	auto_segment seg = SEGMENT_INIT;
	auto_visit visit = NETNS_VISIT_INIT;
	struct link bridge;
	bool v6 = false;
	int rc = segment_open(h, &(struct net_segment){.overlay = v->overlay}, &seg, e);

	if (rc == 0)
		rc = link_get(seg.nl, OVERLAY_BRIDGE, &bridge, e);
	if (rc == 0)
		rc = netns_enter(&visit, seg.netns, e);
	if (rc < 0) /* a missing namespace or bridge is for the overlay's check to report */
		return rc == -ENOENT || rc == -ENODEV ? 0 : rc;
	LIST_EACH (gateway, &v->gateways)
		v6 |= gateway->ip.family == AF_INET6;
	rc = router_is_whole(v, seg.nl, &bridge, e);
	if (rc == 0 && drift_found(d, object, "has lost an address or a sysctl"))
		return router_make(v, v6, e);
	return MIN_OF(rc, 0);
}

int net_vips_change(const struct net_host *h, const struct net_vips *v, const struct net_change *c,
		    struct err *e)
{
	struct balance_site site = {.base = vip_base, .items = vip_items};
	auto_close int netns = net_overlay_open(h, v->overlay, e);
	auto_buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns < 0 ? netns : netns_enter(&visit, netns, e);

	LIST_EACH (gateway, &v->gateways)
		site.has[gateway->ip.family == AF_INET6] = true;
	if (c->whole)
		divert_script(h->tag, v, &script);
	balance_script(h->tag, &site, c, &script);
	if (rc == 0 && c->whole)
		rc = router_make(v, site.has[1], e);
	if (rc == 0)
		rc = balance_run(&script, e);
	return rc < 0 ? err_wrap(e, "cannot set up the services' virtual IPs") : 0;
}
