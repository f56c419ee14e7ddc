/*
 * Diagnosis of other firewalls.
 *
 * Evaluates each foreign base chain against the packets of each kind of traffic that pass its hook.
 * What is not known about a packet, such as a client's address, is left unknown and never assumed.
 */
#include "net/firewall_diagnose.h"

#include <string.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/listing.h"
#include "net/firewall/verdict.h"
#include "net/inspect.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"
#include "net/overlay/transit.h"

#define BRIDGES_MAX 64       /* checked at most; most rules treat all bridges alike */
#define DNAT_PRIORITY (-100) /* where the kernel translates destinations in prerouting */
#define CLIENT_PORT 49152    /* stands for a client's ephemeral port (RFC 6335) */

struct survey {
	const struct net_host *h;
	struct net_diagnosis *d;
	int nl;
	char tunnels[NET_IFNAME_MAX]; /* the interface of the data path address; "": unknown */
	char uplink[NET_IFNAME_MAX];  /* the default route's interface; "": unknown */
	const json_t *rules, *chain;
};

static bool chain_has(const struct survey *s, const char *key, const char *value)
{
	return strcmp(verdict_text(s->chain, key), value) == 0;
}

/* Returns whether the packet passes the chain's hook, and hides what that hook cannot know yet. */
static bool hook_sees(const struct survey *s, struct verdict_packet *p)
{
	if (chain_has(s, "hook", "prerouting")) {
		p->out = NULL;
		p->out_group = 0;
		return p->in;
	}
	if (!p->out)
		return chain_has(s, "hook", "input");
	return chain_has(s, "hook", p->in ? "forward" : "output") ||
	       chain_has(s, "hook", "postrouting");
}

/*
 * Records what the chain does to the packet, and returns whether it certainly drops it. `accept`
 * lists up to two nftables matches that would let it pass, and `flags` are those of firewall-cmd.
 */
static bool packet_examine(const struct survey *s, struct verdict_packet p, const char *what,
			   const char *const accept[2], const char *flags)
{
	enum verdict v = hook_sees(s, &p) ? verdict_of(s->rules, s->chain, &p) : VERDICT_PASSES;
	const char *family = verdict_text(s->chain, "family"),
		   *name = verdict_text(s->chain, "name"), *table = verdict_text(s->chain, "table");
	bool drops = v == VERDICT_DROPS;
	struct strs *list = drops ? &s->d->drops : &s->d->may_drop;
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);

	if (v == VERDICT_PASSES)
		return false;
	buf_addf(&text, "chain %s in the host's nftables table %s %s drops %s", name, family, table,
		 what);
	if (drops && chain_has(s, "table", "firewalld")) {
		if (flags)
			buf_addf(&text,
				 ": to allow them, run `firewall-cmd --permanent %s` and "
				 "`firewall-cmd --reload`",
				 flags);
	} else if (drops && accept) {
		for (int i = 0; i < 2 && accept[i]; i++)
			buf_addf(&text, "%s `nft insert rule %s %s %s %s accept`",
				 i ? " and" : ": to allow them, run", family, table, name,
				 accept[i]);
		buf_adds(&text, ", and change the host's saved ruleset likewise");
	}
	if (!strs_has(list, buf_text(&text)))
		strs_add(list, buf_text(&text));
	return drops;
}

/*
 * Judges a packet that is forwarded to or from our `device`. The suggested rules match the device
 * group, so they cover all present and future bridges, except borrowed ones.
 */
static bool forward_examine(const struct survey *s, const struct verdict_packet *p,
			    const char *device, const char *what)
{
	bool advise = chain_has(s, "hook", "forward"), grouped = p->in_group || p->out_group;
	auto_free char *in =
		grouped ? xasprintf("iifgroup %u", LINK_GROUP) : xasprintf("iifname %s", device);
	auto_free char *out = xasprintf("o%s", in + 1);
	auto_free char *flags = xasprintf("--zone=trusted --add-interface=%s", device);
	const char *const accept[] = {in, out};

	return packet_examine(s, *p, what, advise ? accept : NULL, advise ? flags : NULL);
}

static bool bridge_examine(const struct survey *s, const struct net_bridge *b, bool ipv6)
{
	const struct verdict_packet out = {.in = b->name,
					   .out = s->uplink,
					   .in_group = b->borrowed ? 0 : LINK_GROUP,
					   .ipv6 = ipv6,
					   .from = ipv6 ? b->ip6.ip : b->ip4.ip,
					   .protocol = ""};
	const struct verdict_packet in = {.in = s->uplink,
					  .out = b->name,
					  .out_group = out.in_group,
					  .ipv6 = ipv6,
					  .to = out.from,
					  .protocol = "",
					  .dnat = b->access.mode[ipv6] != NET_GATEWAY_ROUTED};
	auto_free char *from = xasprintf("IPv%d connections from containers on %s to other hosts",
					 ipv6 ? 6 : 4, b->name);
	auto_free char *to = xasprintf("IPv%d connections to published ports of containers on %s",
				       ipv6 ? 6 : 4, b->name);

	return out.from.family && !b->internal &&
	       (forward_examine(s, &out, b->name, from) ||
		(chain_has(s, "hook", "forward") && forward_examine(s, &in, b->name, to)));
}

/* Judges both directions of tunnel traffic on a UDP port, or of ESP if `port` is 0. */
static void tunnel_examine(const struct survey *s, const struct net_tunnels *t, unsigned port)
{
	bool leaving = chain_has(s, "hook", "output") || chain_has(s, "hook", "postrouting");
	char peer[NET_IP_TEXT];
	const struct verdict_packet p = {.in = leaving ? NULL : s->tunnels,
					 .out = leaving ? s->tunnels : NULL,
					 .ipv6 = t->family == AF_INET6,
					 .from = leaving ? t->local : t->peer,
					 .to = leaving ? t->peer : t->local,
					 .protocol = port ? "udp" : "esp",
					 .port = port};
	auto_free char *name = port ? xasprintf("UDP port %u", port) : xstrdup("ESP");
	auto_free char *flags =
		port ? xasprintf("--add-port=%u/udp", port) : xstrdup("--add-protocol=esp");
	auto_free char *match =
		port ? xasprintf("udp dport %u", port) : xstrdup("meta l4proto esp");
	auto_free char *what =
		xasprintf("overlay network packets (%s) %s %s", name, leaving ? "to" : "from",
			  t->peer.family ? net_ip_format(&t->peer, peer) : "other nodes");

	(void)packet_examine(s, p, what, (const char *const[2]){match},
			     chain_has(s, "hook", "input") ? flags : NULL);
}

static unsigned group_of(const struct survey *s, const char *device)
{
	struct link l;

	return device && link_get(s->nl, device, &l, NULL) == 0 &&
			       strncmp(l.alias, "shoal:", 6) == 0
		       ? LINK_GROUP
		       : 0;
}

static void inbound_examine(const struct survey *s, const struct net_inbound *c)
{
	bool admits = c->needs_admission && chain_has(s, "hook", "input");
	bool early = !c->out || admits ||
		     (chain_has(s, "hook", "prerouting") &&
		      json_integer_value(json_object_get(s->chain, "prio")) <= DNAT_PRIORITY);
	const struct verdict_packet p = {.in = c->in,
					 .out = admits ? NULL : c->out,
					 .in_group = group_of(s, c->in),
					 .out_group = group_of(s, c->out),
					 .ipv6 = c->at.family == AF_INET6,
					 .to = early ? c->at : c->to,
					 .protocol = c->protocol,
					 .port = early ? c->at_port : c->to_port,
					 .dnat = !early};
	const struct verdict_packet back = {.in = p.out,
					    .out = p.in,
					    .in_group = p.out_group,
					    .out_group = p.in_group,
					    .ipv6 = p.ipv6,
					    .from = c->to,
					    .protocol = c->protocol,
					    .port = CLIENT_PORT,
					    .dnat = true,
					    .reply = true};
	auto_free char *what = xasprintf("connections to port %u that arrive on %s", c->at_port,
					 *c->in ? c->in : "any interface");
	auto_free char *replies = xasprintf("the replies to %s", what);

	if (!c->out || admits)
		(void)packet_examine(s, p, what, NULL, NULL);
	else if (!forward_examine(s, &p, c->out, what))
		(void)forward_examine(s, &back, c->out, replies);
}

static void chain_survey(const struct survey *s)
{
	const struct net_diagnosis *d = s->d;

	for (size_t i = 0; i < d->n_bridges && i < BRIDGES_MAX; i++)
		if (bridge_examine(s, &d->bridges[i], false) ||
		    bridge_examine(s, &d->bridges[i], true))
			break;
	LIST_EACH (t, &d->tunnels) {
		if (!t->encrypted_only)
			tunnel_examine(s, t, s->h->vxlan_port ? s->h->vxlan_port : NET_VXLAN_PORT);
		if (t->wireguard)
			tunnel_examine(s, t, net_transit_port(s->h));
		if (t->esp)
			tunnel_examine(s, t, 0);
	}
	LIST_EACH (c, &d->inbound)
		inbound_examine(s, c);
}

static void ruleset_survey(struct survey *s)
{
	const json_t *item;
	size_t i;

	json_array_foreach (s->rules, i, item) {
		s->chain = json_object_get(item, "chain");
		if (*verdict_text(s->chain, "hook") && !chain_has(s, "type", "nat"))
			chain_survey(s);
	}
}

int net_firewall_examine(const struct net_host *h, struct net_diagnosis *d, struct err *e)
{
	struct survey s = {.h = h, .d = d, .nl = -1};
	auto_visit visit = NETNS_VISIT_INIT;
	json_t *rules = json_array();
	int rc = net_uplink_name(h, s.uplink, e);

	if (d->tunnels.n)
		net_inspect_device(h->netns_fd, &d->tunnels.v[0].local, s.tunnels);
	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &s.nl, e);
	if (rc == 0)
		rc = listing_foreign_rules(rules, e);
	s.rules = rules;
	if (rc == 0)
		ruleset_survey(&s);
	json_decref(rules);
	fd_close_at(&s.nl);
	return rc < 0 ? err_wrap(e, "cannot read the host's firewall rules") : 0;
}

int net_firewall_diagnose(const struct net_host *h, const struct net_bridge *bridges, size_t count,
			  struct net_tunnels tunnels, struct strs *ret, struct err *e)
{
	struct net_diagnosis d = {.bridges = bridges,
				  .n_bridges = count,
				  .tunnels = {.v = &tunnels, .n = tunnels.family != 0}};
	int rc = net_firewall_examine(h, &d, e);

	STRS_EACH (drop, &d.drops) {
		auto_free char *text = xasprintf("WARNING: %s", drop);

		strs_add(ret, text);
	}
	strs_done(&d.drops);
	strs_done(&d.may_drop);
	return rc;
}
