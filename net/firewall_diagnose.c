/*
 * Diagnosis of other firewalls.
 *
 * Evaluates each foreign base chain against one sample packet for each kind of traffic.
 */
#include "net/firewall_diagnose.h"

#include <nftables/libnftables.h>
#include <string.h>

#include "base/limits/network.h"
#include "base/mem.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/firewall/nft.h"
#include "net/kernel/probe.h"
#include "net/overlay/transit.h"
#include "net/firewall/verdict.h"

#define BRIDGES_MAX 64          /* checked at most; most rules treat all bridges alike */
#define FAR "203.0.113.1"       /* stands for any external address (RFC 5737) */
#define FAR6 "2001:db8:ffff::1" /* the same for IPv6 (RFC 3849) */

struct finding {
	const json_t *rules;
	const struct net_bridge *bridges;
	size_t count;
	const char *inbound; /* device to which external clients are forwarded, or NULL */
	bool inbound_ipv6;
	char uplink[NET_IFNAME_MAX]; /* "": unknown */
	const struct net_host *h;
	struct net_tunnels tunnels;
	struct strs *ret;
};

static const char *text_at(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return str_or_empty(text);
}

/*
 * Returns whether the chain drops outgoing traffic from the bridge, or incoming traffic to a
 * published port on it.
 */
static bool drops_family(const struct finding *f, const json_t *chain, const struct net_bridge *b,
			 bool ipv6)
{
	struct verdict_packet out = {.in = b->name,
				     .out = f->uplink,
				     .in_group = b->borrowed ? 0 : LINK_GROUP,
				     .ipv6 = ipv6,
				     .from = ipv6 ? b->ip6.ip : b->ip4.ip,
				     .protocol = ""};
	struct verdict_packet in = {.in = f->uplink,
				    .out = b->name,
				    .out_group = out.in_group,
				    .ipv6 = ipv6,
				    .to = out.from,
				    .protocol = "",
				    .dnat = b->access.mode[ipv6] != NET_GATEWAY_ROUTED};

	(void)net_ip_parse(ipv6 ? FAR6 : FAR, &out.to);
	in.from = out.to;
	return out.from.family &&
	       (verdict_drops(f->rules, chain, &out) || verdict_drops(f->rules, chain, &in));
}

static bool is_firewalld(const json_t *chain)
{
	return strcmp(text_at(chain, "table"), "firewalld") == 0;
}

static void say(struct finding *f, const json_t *chain, const char *what, const char *help)
{
	auto_free char *text = xasprintf(
		"WARNING: %s dropped by chain %s in the host's nftables table %s %s: %s", what,
		text_at(chain, "name"), text_at(chain, "family"), text_at(chain, "table"), help);

	strs_add(f->ret, text);
}

/*
 * The suggested rules match the device group, so two rules cover all present and future bridges. A
 * borrowed bridge is not in the group and is matched by name.
 */
static void say_forward(struct finding *f, const json_t *chain, const struct net_bridge *b)
{
	const char *family = text_at(chain, "family"), *table = text_at(chain, "table"),
		   *name = text_at(chain, "name");
	auto_free char *what = xasprintf("traffic to or from containers on %s is", b->name);
	auto_free char *match =
		b->borrowed ? xasprintf("name %s", b->name) : xasprintf("group %u", LINK_GROUP);
	auto_free char *help =
		is_firewalld(chain)
			? xasprintf("to allow it, run `firewall-cmd --permanent --zone=trusted "
				    "--add-interface=%s` and `firewall-cmd --reload`",
				    b->name)
			: xasprintf("to allow it, run `nft insert rule %s %s %s iif%s accept` and "
				    "`nft insert rule %s %s %s oif%s accept`, and add them to the "
				    "host's saved ruleset",
				    family, table, name, match, family, table, name, match);

	say(f, chain, what, help);
}

/* Checks incoming tunnel traffic on a UDP port, or ESP if `port` is 0. */
static void request_tunnel(struct finding *f, const json_t *chain, unsigned port)
{
	struct verdict_packet p = {.in = f->uplink,
				   .ipv6 = f->tunnels.family == AF_INET6,
				   .protocol = port ? "udp" : "esp",
				   .port = port};
	auto_free char *name = port ? xasprintf("UDP port %u", port) : xstrdup("ESP");
	auto_free char *flag = port ? xasprintf("port=%u/udp", port) : xstrdup("protocol=esp");
	auto_free char *match =
		port ? xasprintf("udp dport %u", port) : xstrdup("meta l4proto esp");
	auto_free char *what = xasprintf("overlay network traffic from other nodes (%s) is", name);
	auto_free char *help =
		is_firewalld(chain) ? xasprintf("to allow it, run `firewall-cmd --permanent "
						"--add-%s` and `firewall-cmd --reload`",
						flag)
				    : xasprintf("to allow it, run `nft insert rule %s %s %s %s "
						"accept`, and add it to the host's saved ruleset",
						text_at(chain, "family"), text_at(chain, "table"),
						text_at(chain, "name"), match);

	if (verdict_drops(f->rules, chain, &p))
		say(f, chain, what, help);
}

static void request_forward(struct finding *f, const json_t *chain)
{
	for (size_t i = 0; i < f->count && i < BRIDGES_MAX; i++) {
		const struct net_bridge *b = &f->bridges[i];

		if (!b->internal &&
		    (drops_family(f, chain, b, false) || drops_family(f, chain, b, true))) {
			say_forward(f, chain, b);
			return;
		}
	}
}

static void request_inbound(struct finding *f, const json_t *chain)
{
	const struct verdict_packet p = {.in = f->uplink,
					 .out = f->inbound,
					 .out_group = LINK_GROUP,
					 .ipv6 = f->inbound_ipv6,
					 .protocol = "",
					 .dnat = true};

	if (verdict_drops(f->rules, chain, &p))
		say_forward(f, chain, &(struct net_bridge){.name = f->inbound});
}

static void request_input(struct finding *f, const json_t *chain)
{
	if (f->tunnels.family)
		request_tunnel(f, chain, f->h->vxlan_port ? f->h->vxlan_port : NET_VXLAN_PORT);
	if (f->tunnels.wireguard)
		request_tunnel(f, chain, net_transit_port(f->h));
	if (f->tunnels.esp)
		request_tunnel(f, chain, 0);
}

/* Skips Shoal's own tables, and the temporary one that drops traffic while firewalld reloads. */
static bool is_left_out(const char *table)
{
	return strncmp(table, "shoal_", 6) == 0 || strncmp(table, "firewalld_", 10) == 0;
}

static void request_all(struct finding *f)
{
	const json_t *item;
	size_t i;

	json_array_foreach (f->rules, i, item) {
		const json_t *chain = json_object_get(item, "chain");
		const char *hook = text_at(chain, "hook");

		if (is_left_out(text_at(chain, "table")))
			continue;
		if (strcmp(hook, "forward") == 0 && f->inbound)
			request_inbound(f, chain);
		else if (strcmp(hook, "forward") == 0)
			request_forward(f, chain);
		else if (strcmp(hook, "input") == 0)
			request_input(f, chain);
	}
}

static int firewall_diagnose(struct finding *f, struct err *e)
{
	const struct net_host *h = f->h;
	auto_visit visit = NETNS_VISIT_INIT;
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);
	json_t *all = NULL;
	int rc = net_uplink_name(h, f->uplink, e);

	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	/* Terse output omits set elements, of which there may be very many. */
	if (rc == 0)
		rc = nft_request("list ruleset\n", NFT_CTX_OUTPUT_JSON | NFT_CTX_OUTPUT_TERSE,
				 &text, e);
	if (rc == 0 && text.len)
		all = json_loadb(text.p, text.len, 0, NULL);
	f->rules = json_object_get(all, "nftables");
	if (rc == 0)
		request_all(f);
	json_decref(all);
	return rc < 0 ? err_wrap(e, "cannot check the host's firewall for rules that drop "
				    "container traffic")
		      : 0;
}

int net_firewall_diagnose(const struct net_host *h, const struct net_bridge *bridges, size_t count,
			  struct net_tunnels tunnels, struct strs *ret, struct err *e)
{
	struct finding f = {
		.bridges = bridges, .count = count, .h = h, .tunnels = tunnels, .ret = ret};

	return firewall_diagnose(&f, e);
}

int net_firewall_diagnose_inbound(const struct net_host *h, const char *device, uint8_t family,
				  struct net_tunnels tunnels, struct strs *ret, struct err *e)
{
	struct finding f = {.inbound = device,
			    .inbound_ipv6 = family == AF_INET6,
			    .h = h,
			    .tunnels = tunnels,
			    .ret = ret};

	return firewall_diagnose(&f, e);
}
