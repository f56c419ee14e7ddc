/*
 * Reports what network policies decide about a path. See trace.h.
 *
 * An overlay's table has the policies of all its tasks, so the client's node can check both ends.
 */
#include <string.h>

#include "agent/network/overlay/policy_resolve.h"
#include "agent/network/trace/trace.h"
#include "base/metadata_addr.h"
#include "model/value/labels.h"
#include "model/wire/session.h"

#define DNS_PORT 53
#define NTP_PORT 123

static bool rule_has_path_port(const struct netpolicy_rule *r, const struct path *p, uint16_t port)
{
	return !port || netpolicy_rule_has_port(r, net_port_protocol_name(p->port.protocol), port);
}

/* Returns the rule that would allow the peer, without ports. The caller frees it. */
static char *peer_rule_text(const struct session_peer *owner, const struct session_peer *peer,
			    const struct net_ip *ip)
{
	const char *name = peer->origin ? peer->origin : peer->service;
	const char *stack = str_or_empty(peer->stack);
	char text[NET_IP_TEXT];

	if (!name)
		return xasprintf(ip->family == AF_INET6 ? "[%s]" : "%s", net_ip_format(ip, text));
	if (!*stack)
		return xasprintf("%s%s", str_is_set(owner->stack) ? "/" : "", name);
	if (strchr(stack, '_') && strlen(name) > strlen(stack))
		return xasprintf("%s/%s", stack, name + strlen(stack) + 1);
	return xstrdup(name);
}

/* The tasks of a service share their policy, so one finding stands for all of them. */
static bool policy_finding_add(struct path *p, enum trace_state state, const char *text)
{
	LIST_EACH (hop, &p->findings.hops)
		if (strcmp(hop->text, text) == 0)
			return false;
	trace_finding_add(&p->findings, "policy", state, "%s", text);
	return true;
}

static bool direction_allows(struct path *p, const struct engine_network_live *net,
			     enum netpolicy_direction d, const struct session_peer *owner,
			     const struct session_peer *peer)
{
	const char *label = netpolicy_label(d), *service = str_or_empty(owner->service);
	auto_free char *name = NULL, *wanted = NULL, *text = NULL;
	auto_netpolicy_rules rules = {0};
	struct net_ip ip = {0};

	if (!netpolicy_text(owner->policy, d))
		return true;
	(void)netpolicy_parse(owner->policy, d, &rules, NULL);
	(void)balancer_address_in(&peer->addresses, p->family, &ip);
	LIST_EACH (r, &rules) {
		if (!rule_has_path_port(r, p, p->port.target) ||
		    !(policy_names_entry(r, peer) ||
		      (policy_range_applies(r, net) && net_prefix_contains(&r->range, &ip))))
			continue;
		text = xasprintf("the rule %s in %s of %s allows it", r->text, label, service);
		(void)policy_finding_add(p, TRACE_OK, text);
		return true;
	}
	name = peer_rule_text(owner, peer, &ip);
	wanted = p->port.target ? xasprintf("%s:%u/%s", name, p->port.target,
					    net_port_protocol_name(p->port.protocol))
				: xstrdup(name);
	text = xasprintf("%s=%.200s of %s drops it", label, netpolicy_text(owner->policy, d),
			 service);
	if (policy_finding_add(p, TRACE_FAILED, text))
		trace_advise(&p->findings,
			     "add %s to that label, or trace another client with --from", wanted);
	return false;
}

bool path_policy_allows(struct path *p, const struct engine_network_live *net,
			const struct session_peer *task)
{
	const struct session_peer *client = overlay_table_find(net->table, str_or_empty(p->client));
	bool leaves;

	if (p->kind != PATH_OVERLAY || !client || client == task)
		return true;
	leaves = direction_allows(p, net, NETPOLICY_TO, client, task);
	return direction_allows(p, net, NETPOLICY_FROM, task, client) && leaves;
}

/* Returns whether the rules of net/bridge/link_local.c drop a client that is not exempt. */
static bool link_local_is_filtered(const struct trace_target *to)
{
	const char *protocol = port_protocol_name(to->protocol);
	bool udp = strcmp(protocol, "udp") == 0;

	if (!net_ip_is_metadata(&to->ip))
		return false;
	return !(to->port == DNS_PORT && (udp || strcmp(protocol, "tcp") == 0)) &&
	       !(to->port == NTP_PORT && udp);
}

void trace_policy_outside(struct trace *t, const struct container *client)
{
	const char *list = netpolicy_text(client->policy, NETPOLICY_TO);
	const struct trace_target *to = &t->request.target;
	struct trace_way *way = LIST_ADD(&t->report.ways);
	auto_netpolicy_rules rules = {0};

	way->title = xasprintf("Outside the overlay networks, from %s", client->name);
	(void)netpolicy_parse(client->policy, NETPOLICY_TO, &rules, NULL);
	LIST_EACH (r, &rules)
		if (net_prefix_contains(&r->range, &to->ip) &&
		    (!to->port ||
		     netpolicy_rule_has_port(r, port_protocol_name(to->protocol), to->port)))
			trace_finding_add(way, "policy", TRACE_OK,
					  "the rule %s in " ALLOW_TO_LABEL " allows it", r->text);
	if (list && !way->hops.n) {
		trace_finding_add(way, "policy", TRACE_FAILED, ALLOW_TO_LABEL "=%.200s drops it",
				  list);
		trace_advise(way, "add %s to that label", to->name);
	} else if (client->link_local_closed && link_local_is_filtered(to)) {
		trace_finding_add(way, "policy", TRACE_FAILED,
				  "the link-local filter drops it, because only DNS and NTP pass "
				  "without a label");
		trace_advise(way, "give the %s the label " LINK_LOCAL_LABEL "=true",
			     client->task ? "service" : "container");
	} else {
		trace_finding_add(way, "probe", TRACE_UNCHECKED,
				  "the path, because only addresses in the swarm are probed");
	}
}

void path_policy_report(struct path *p, const struct container *c, uint16_t port)
{
	const char *label = netpolicy_label(NETPOLICY_FROM);
	auto_netpolicy_rules rules = {0};
	bool open = false;

	if (p->kind == PATH_OVERLAY || !netpolicy_text(c->policy, NETPOLICY_FROM))
		return;
	(void)netpolicy_parse(c->policy, NETPOLICY_FROM, &rules, NULL);
	LIST_EACH (r, &rules) {
		auto_free char *text = NULL;

		if (r->range.ip.family != p->family || !rule_has_path_port(r, p, port))
			continue;
		open = true;
		text = xasprintf("%s admits clients by the rule %s", label,
				 p->restricted ? "that `service inspect` shows" : r->text);
		(void)policy_finding_add(p, r->range.len ? TRACE_NOTE : TRACE_OK, text);
	}
	if (!open && policy_finding_add(p, TRACE_FAILED,
					ALLOW_FROM_LABEL
					" drops it: no rule admits an address to this port"))
		trace_advise(&p->findings, "add the clients' range to that label, such as %s",
			     p->family == AF_INET ? "0.0.0.0/0:PORT" : "[::/0]:PORT");
}
