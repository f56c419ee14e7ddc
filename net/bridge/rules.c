/*
 * Checks and restores the daemon's `inet` table.
 */
#include "net/bridge/rules.h"

#include <string.h>

#include "base/limits/network/network.h"
#include "net/bridge/borrow.h"
#include "net/bridge/conntrack.h"
#include "net/bridge/ruleset.h"
#include "net/firewall/admission.h"
#include "net/firewall/hairpin.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/policy.h"

void net_members_done(struct net_members *m)
{
	free(m->borrowers.v);
	free(m->link_local.v);
	free(m->openings.v);
	free(m->portless.v);
}

/*
 * The bridge ports stay isolated. Instead the host answers ARP for the other containers (RFC 3069)
 * and routes between them, so that our rules see those packets without br_netfilter.
 */
static int openings_route(const struct net_members *m, struct err *e)
{
	auto_free char *delay = xasprintf("ipv4/neigh/%s/proxy_delay", m->bridge);
	int rc = m->openings.n > 0 ? sysctl_write(delay, "0", e) : 0;

	if (rc < 0 || !*m->bridge)
		return rc == -ENOENT ? 0 : rc;
	return link_ip4_switch(m->bridge, "proxy_arp_pvlan", m->openings.n > 0, e);
}

/*
 * Turns loopback routing off where it is not needed: other hosts are on a borrowed bridge, and only
 * our rules would keep them from this host's loopback addresses.
 */
static int portless_close(const struct net_members *m, struct err *e)
{
	LIST_EACH (device, &m->portless) {
		int rc = ports_loopback_close(device->name, e);

		if (rc < 0 && rc != -ENODEV)
			return rc;
	}
	return 0;
}

int net_members_set(const struct net_host *h, const struct net_members *m, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = nft_members_set(h, m, e);
	if (rc == 0)
		rc = portless_close(m, e);
	return rc < 0 ? rc : openings_route(m, e);
}

/*
 * After a flush, our next change recreates the chains but not the set elements, so check those too.
 */
static bool has_bridges(const struct net_host *h, const struct net_rules *r)
{
	auto_free char *request = xasprintf("list set inet shoal_%s bridges\n", h->tag);
	auto_buf output = BUF_INIT(LIMIT_NFT_SCRIPT);
	bool has = nft_request(request, 0, &output, NULL) == 0;

	for (size_t i = 0; has && i < r->bridge_count; i++) {
		auto_free char *name = xasprintf("\"%s\"", r->bridges[i].name);

		has = strstr(buf_text(&output), name);
	}
	return has;
}

static bool is_whole(const struct net_host *h, const struct net_rules *r)
{
	return has_bridges(h, r) && nft_chain_has("inet", h->tag, "forward", "drop") &&
	       nft_chain_has("inet", h->tag, "postrouting", "masquerade") &&
	       nft_chain_has("inet", h->tag, "link_local_check", "drop") &&
	       (!r->port_count || nft_chain_has("inet", h->tag, "dnat_in", "jump")) &&
	       (!r->guard || nft_chain_has("inet", h->tag, NFT_GUARD, "drop"));
}

static void hairpin_restore(const struct net_host *h, const struct net_rules *r)
{
	bool isolates = false;

	for (size_t i = 0; i < r->bridge_count; i++)
		isolates |= !r->bridges[i].icc;
	if (!isolates)
		hairpin_rules_remove(h);
	else if (r->port_count)
		(void)hairpin_rules_ensure(h);
}

int net_rules_restore(const struct net_host *h, const struct net_rules *r, bool if_broken,
		      struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = net_host_check(h, e);

	for (size_t i = 0; i < r->bridge_count && rc == 0; i++)
		rc = link_name_check(r->bridges[i].name, e);
	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc == 0 && h->firewalled) /* the agent's periodic check reports a failure */
		(void)net_admission_ensure(h, true, NULL);
	if (rc == 0 && if_broken && is_whole(h, r))
		return 0;
	if (rc == 0)
		rc = nft_reset(h, r, e);
	if (rc == 0) {
		hairpin_restore(h, r);
		rc = openings_route(&r->members, e);
	}
	return rc < 0 ? err_wrap(e, "cannot restore the nftables rules of Shoal's networks") : 1;
}

/* ---- Flows that began while the rules were missing ---- */

struct untranslated {
	const struct net_rules *rules;
	struct port_lookup ports;
	struct local_prefixes own;
};

static bool is_to_port(const struct untranslated *u, const struct flow *f)
{
	for (const struct net_port *p = NULL; (p = port_lookup_next(&u->ports, f, p));) {
		if (p->to.family == f->original_dst.family &&
		    (net_port_is_everywhere(p) || net_ip_equal(&p->host_ip, &f->original_dst)))
			return net_ip_is_loopback(&f->original_dst) ||
			       local_prefixes_have(&u->own, &f->original_dst);
	}
	return false;
}

static bool is_from_bridge(const struct untranslated *u, const struct flow *f)
{
	for (size_t i = 0; i < u->rules->bridge_count; i++) {
		const struct net_bridge *b = &u->rules->bridges[i];
		const struct net_prefix *subnet = f->from.family == AF_INET ? &b->ip4 : &b->ip6;

		if (b->masquerade && net_prefix_contains(subnet, &f->from))
			return !net_prefix_contains(subnet, &f->original_dst);
	}
	return false;
}

/* A flow that has been answered works as it is, and NAT would now change its addresses. */
static bool is_untranslated(void *arg, const struct flow *f)
{
	return !f->answered && !f->snat && !f->dnat &&
	       (is_to_port(arg, f) || is_from_bridge(arg, f));
}

int net_rules_flows_forget(const struct net_host *h, const struct net_rules *r, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct untranslated u = {.rules = r, .ports = port_lookup_of(r->ports, r->port_count)};
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = local_prefixes_list(&u.own, e);
	if (rc == 0)
		rc = conntrack_each(is_untranslated, &u, e);
	free(u.ports.v);
	free(u.own.v);
	return rc < 0 ? err_wrap(e, "cannot reset the flows that began without Shoal's rules") : 0;
}
