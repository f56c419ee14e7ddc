/*
 * The passive checks of a path on this node.
 *
 * They cover the published port, the kernel's tables, forwarding and firewall rules, and send no
 * packets. See trace.h.
 */
#include <string.h>

#include "agent/network/trace/trace.h"
#include "model/wire/frontend.h"
#include "net/firewall_diagnose.h"
#include "net/inspect.h"

#define FULL_PERCENT 98 /* a full conntrack table keeps evicting, so it stays just under 100% */

/* ---- A published port ---- */

static bool is_published_on(const struct path *p, const struct net_ip *ip)
{
	if (ip->family != p->family || net_ip_is_link_local(ip))
		return false;
	for (size_t i = 0; p->service && i < p->service->on.n; i++)
		if (net_prefix_contains(&p->service->on.v[i], ip))
			return true;
	return !p->service;
}

/*
 * Chooses a host address if the target has none, with ::1 as the last resort. Returns false if the
 * target's address does not belong to this host.
 */
static bool frontend_choose(struct path *p)
{
	bool named = p->frontend.family, own = !named || net_ip_is_loopback(&p->frontend);
	struct net_ips all = {0};

	(void)net_addresses(p->host.netns_fd, &all, NULL);
	LIST_EACH (ip, &all) {
		bool vacant = !p->frontend.family ||
			      (p->family == AF_INET6 && net_ip_is_loopback(&p->frontend));

		own |= net_ip_equal(ip, &p->frontend);
		if (!named && is_published_on(p, ip) && (vacant || net_ip_equal(ip, &p->data_ip)))
			p->frontend = *ip;
	}
	free(all.v);
	return own;
}

static void port_look(struct path *p)
{
	bool own = frontend_choose(p);
	char at[NET_IP_TEXT];

	net_ip_format(&p->frontend, at);
	p->shut = true;
	if (!own) {
		trace_finding_add(&p->way, "port", TRACE_NOTE,
				  "%s is not an address of this node, so no probe is sent to it",
				  at);
		trace_advise(&p->way, "trace on the node that has it");
	} else if (p->kind == PATH_MESH && !p->service) {
		trace_finding_add(&p->way, "port", TRACE_FAILED, "it is not published over IPv6");
		trace_advise(&p->way, "attach the service to a network that has IPv6");
	} else if (!is_published_on(p, &p->frontend)) {
		trace_finding_add(&p->way, "port", TRACE_FAILED, "it is not published on %s",
				  *at ? at : "any address of this node");
		trace_advise(&p->way, "use an address listed in the service label " PUBLISH_ON_LABEL
				      ", or change the label");
	} else if (p->refusal) {
		trace_finding_add(&p->way, "port", TRACE_FAILED, "%s", p->refusal);
	} else {
		trace_finding_add(&p->way, "port", TRACE_OK, "port %u of %s %s port %u",
				  p->port.published, at,
				  p->relayed ? "is relayed over IPv4 to" : "is forwarded to",
				  p->port.target);
		p->shut = false;
	}
}

/* ---- The kernel's tables ---- */

static int kernel_compare(struct path *p, int overlay, struct err *e)
{
	bool mesh = p->kind == PATH_MESH;
	struct net_inspection seen = {0};
	int rc = net_inspect(overlay, p->family, &seen, e);

	if (rc < 0)
		return rc;
	p->mtu = seen.mtu;
	if (!seen.mtu)
		return err_set(e, -ESTALE, "the tunnel device is down or missing");
	rc = net_overlay_peers_check(&p->host, p->overlay, p->peers.v, p->peers.n, e);
	if (rc == 0 && p->pair.family)
		rc = net_inspect_pair(&p->host, overlay, &p->pair, e);
	if (rc < 0 || !p->service || p->shut)
		return rc;
	if (p->levelled)
		p->service->tasks.n = p->service->nodes.n = 0;
	return net_inspect_service(&p->host, mesh ? p->host.netns_fd : overlay, p->service,
				   mesh ? &p->port : NULL, p->asked ? NULL : &p->frontend, e);
}

static void tables_say(struct path *p, int rc, const struct err *e)
{
	if (rc == 0) {
		trace_finding_add(&p->way, "tables", TRACE_OK,
				  "the kernel matches the managers' table");
	} else if (rc == -ESTALE || rc == -ENOENT) {
		trace_finding_add(&p->way, "tables", TRACE_FAILED,
				  "the kernel differs from the managers' table: %s", err_text(e));
		trace_advise(&p->way, TRACE_REWRITE);
	} else {
		trace_finding_add(&p->way, "tables", TRACE_NOTE, "%s", err_text(e));
	}
}

/* ---- Forwarding and firewalls ---- */

static void router_look(struct path *p, int netns, bool forwards)
{
	bool host = netns == p->host.netns_fd;
	const char *who = host ? "this host" : "the network's router";
	struct net_inspection seen;

	if (net_inspect(netns, p->family, &seen, NULL) < 0)
		return;
	if (forwards && !seen.forwards) {
		trace_finding_add(&p->way, "forwarding", TRACE_FAILED,
				  "%s has IP forwarding disabled", who);
		if (host)
			trace_advise(&p->way,
				     "run `sysctl net.%s=1`, and check /etc/sysctl.d for a setting "
				     "that disables it",
				     p->family == AF_INET ? "ipv4.ip_forward"
							  : "ipv6.conf.all.forwarding");
		else
			trace_advise(&p->way, TRACE_REWRITE);
	}
	if (seen.flows_max > 0 && seen.flows * 100LL >= (long long)seen.flows_max * FULL_PERCENT) {
		trace_finding_add(
			&p->way, "conntrack", TRACE_FAILED,
			"%s tracks %d connections of at most %d, so new ones may be dropped", who,
			seen.flows, seen.flows_max);
		trace_advise(&p->way, TRACE_MORE_FLOWS);
	}
}

/*
 * Probes from the host bypass the forward chain, so only the rules show whether external clients
 * pass.
 */
static void firewall_look(struct path *p, bool outside)
{
	struct err e = ERR_INIT;
	struct strs found = {0};
	struct net_tunnels tunnels = {.family = p->asked && !p->encrypted ? p->data_ip.family : 0};

	LIST_EACH (end, &p->ends)
		if (end->node && !p->encrypted)
			tunnels.family = p->data_ip.family;
	if (!tunnels.family && !outside)
		return;
	if (net_firewall_diagnose_inbound(&p->host, outside ? p->device : NULL, p->family, tunnels,
					  &found, &e) < 0)
		trace_finding_add(&p->way, "firewall", TRACE_NOTE, "%s", err_text(&e));
	else if (!found.n)
		trace_finding_add(&p->way, "firewall", TRACE_OK,
				  "found no nftables rule on this host that drops it");
	STRS_EACH (text, &found)
		trace_finding_add(&p->way, "firewall", TRACE_FAILED, "%s",
				  text + strlen("WARNING: "));
	strs_done(&found);
}

static void tables_look(struct path *p)
{
	struct err e = ERR_INIT;
	auto_close int overlay = net_overlay_open(&p->host, p->overlay, &e);

	tables_say(p, overlay < 0 ? overlay : kernel_compare(p, overlay, &e), &e);
	if (overlay >= 0 && p->kind == PATH_OVERLAY && p->service)
		router_look(p, overlay, true);
}

void path_look_asked(struct path *p)
{
	if (!*p->overlay)
		return;
	tables_look(p);
	router_look(p, p->host.netns_fd, p->kind == PATH_MESH);
	firewall_look(p, *p->device);
	LIST_EACH (end, &p->ends)
		path_listener(p, end);
}

void path_look(struct path *p)
{
	bool outside = *p->device && !net_ip_is_loopback(&p->frontend) && !p->relayed;

	if (*p->device)
		port_look(p);
	if (*p->overlay)
		tables_look(p);
	router_look(p, p->host.netns_fd, outside);
	firewall_look(p, outside);
}
