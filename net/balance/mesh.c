/*
 * The routing mesh's nftables rules, in the host's namespace and on the mesh overlay's bridge.
 *
 * The mesh's connections are recognised by their pair address, so that connection marks stay free
 * for the host's own firewall.
 */
#include "net/balance/mesh.h"

#include <string.h>

#include "base/limits/network/balancer.h"
#include "base/limits/network/network.h"
#include "net/balance/balance_script.h"
#include "net/balance/mesh_link.h"
#include "net/bridge/bridge.h"
#include "net/bridge/conntrack.h"
#include "net/bridge/detour.h"
#include "net/bridge/ruleset.h"
#include "net/firewall/admission.h"
#include "net/firewall/loopback6.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

#define DNAT_PORTS "meta l4proto { tcp, udp, sctp } dnat to"
#define TO_TARGET ": meta l4proto . th dport map @targets"

struct mesh_site {
	const struct net_mesh *mesh;
	char device[NET_IFNAME_MAX];
	bool firewalled;
};

static char *pair_text(uint8_t family, uint32_t entry, uint32_t exit, char ret[NET_IP_TEXT])
{
	struct net_ip ip = net_mesh_pair(family, entry, exit);

	return net_ip_format(&ip, ret);
}

/*
 * Applies `statement` to clients that must appear as this node: those of services that ask for it,
 * local containers and the host itself, whose addresses mean nothing to a remote task. They go
 * through the mesh even to a local task, which isolated bridge ports would keep them from reaching
 * directly.
 */
static void translated_rules(const char *statement, struct buf *ret)
{
	buf_addf(ret, "  meta mark @translated %s\n  iifgroup %u %s\n  meta iif 0 %s\n", statement,
		 LINK_GROUP, statement, statement);
}

/* Returns a match for the pair addresses whose exit node is this one. The caller frees it. */
static char *exit_match(const struct mesh_site *site, uint8_t family)
{
	const struct net_ip entries = net_mesh_pair(family, MESH_NODE_MASK, 0);
	const struct net_ip base = net_mesh_pair(family, 0, 0);
	struct net_ip mask = {.family = family};
	char mask_text[NET_IP_TEXT], here[NET_IP_TEXT];

	for (unsigned i = 0; i < net_ip_size(family); i++)
		mask.b[i] = (uint8_t) ~(entries.b[i] ^ base.b[i]);
	return xasprintf("$ip daddr & %s == %s", net_ip_format(&mask, mask_text),
			 pair_text(family, 0, site->mesh->number, here));
}

/* Appends the chain that new connections enter, and the one in which they await admission. */
static void entry_chains(const struct mesh_site *site, uint8_t family, struct buf *ret)
{
	const char *loopback = family == AF_INET ? "127.0.0.0/8" : "::1";

	buf_addf(ret,
		 "set ports_keys { type inet_proto . inet_service; }\n"
		 "set ports_on_keys { type $addr . inet_proto . inet_service; flags interval; }\n"
		 "chain unadmitted { meta l4proto . th dport @ports_keys " ADMISSION_REQUEST "\n"
		 "  $ip daddr . ct protocol . th dport @ports_on_keys " ADMISSION_REQUEST "; }\n"
		 "chain nat_prerouting { type nat hook prerouting priority -101;\n"
		 "  iifname \"%s\" goto mesh_request\n",
		 site->device);
	if (site->firewalled) {
		admission_match(ret);
		buf_adds(ret, " fib daddr type local goto unadmitted\n");
	}
	buf_addf(ret, "  $ip daddr != %s fib daddr type local goto published_ports; }\n", loopback);
}

/*
 * An exit node without a task drops the packet. The entry node picks another once its table is
 * updated.
 *
 * The lookup in ports_on uses `ct protocol`, because nftables 1.0.6 mishandles `meta l4proto` in a
 * key with intervals.
 *
 * A task would reply directly to a client in one of its own subnets, so such a client appears as
 * the task's gateway. Source routing (source_routes.h) replaces the mark, which is then looked up
 * again.
 */
static void nat_chains(const struct mesh_site *site, uint8_t family, struct buf *ret)
{
	const struct net_mesh *m = site->mesh;
	auto_free char *exits = exit_match(site, family);
	char self[NET_IP_TEXT], seen[NET_IP_TEXT];
	auto_free char *dnat =
		xasprintf("dnat to %s", pair_text(family, m->number, m->number, self));
	/* A task would take a loopback address for its own. */
	bool has_address = m->data_ip.family == family && !net_ip_is_loopback(&m->data_ip);
	auto_free char *snat =
		xasprintf("snat to %s", has_address ? net_ip_format(&m->data_ip, seen)
						    : pair_text(family, m->number, 0, seen));

	buf_adds(ret,
		 "chain exit_node { meta l4proto { icmp, icmpv6 } goto exit_ping\n"
		 "  meta mark set meta l4proto . th dport map @exits goto select_backend; drop; }\n"
		 "chain select_node { meta mark != @here goto select_backend\n"
		 "  meta mark vmap @ways\n");
	translated_rules(dnat, ret);
	buf_adds(ret, "  goto exit_node; }\n"
		      "chain published_ports {\n"
		      "  meta mark set meta l4proto . th dport map @ports goto select_node\n"
		      "  meta mark set $ip daddr . ct protocol . th dport map @ports_on "
		      "goto select_address; }\n");
	/* Linux accepts any of its addresses on any interface. Confine a listed one to its own. */
	buf_addf(
		ret,
		"chain select_address { meta iif 0 goto select_node; iifgroup %u goto select_node\n"
		"  meta mark . $ip daddr @link_addresses meta mark . $ip daddr . iifname != @links "
		"meta mark set 0 accept\n"
		"  goto select_node; }\n",
		LINK_GROUP);
	buf_addf(ret,
		 "chain mesh_request { %s goto exit_node; drop; }\n"
		 "chain nat_output { type nat hook output priority -101;\n"
		 "  fib daddr type local goto published_ports; }\n"
		 "chain nat_postrouting { type nat hook postrouting priority 80;\n"
		 "  oifname \"%s\" goto translate_client\n"
		 "  ct status dnat $ip daddr . $ip saddr @attached masquerade\n"
		 "  ct mark " DETOUR_MARK " masquerade; }\n"
		 "chain translate_client { meta iif 0 " MESH_CLAMP_MSS "\n"
		 "  ct mark != 0 meta mark set meta l4proto . th dport map @ports\n"
		 "  ct mark != 0 meta mark set ct original $ip daddr . ct protocol . th dport "
		 "map @ports_on\n",
		 exits, site->device);
	translated_rules(snat, ret);
	buf_adds(ret, "  ct mark " DETOUR_MARK " masquerade; }\n");
}

/*
 * Marks replies for policy routing. A firewall's reverse path filter must not see that mark, so
 * this follows its chains. net/bridge/mesh_filter.h marks the requests.
 */
static void reply_chains(const struct mesh_site *site, uint8_t family, struct buf *ret)
{
	auto_free char *exits = exit_match(site, family);

	buf_addf(ret,
		 "chain mark_reply { ct original %s meta mark set 0x%x; }\n"
		 "chain mangle_replies { type filter hook prerouting priority 100;\n"
		 "  ct direction reply ct status dnat iifname != \"%s\" goto mark_reply; }\n"
		 "chain mangle_output { type route hook output priority -140;\n"
		 "  ct direction original accept\n"
		 "  ct state related goto mark_reply\n"
		 "  meta l4proto { icmp, icmpv6 } goto mark_reply; }\n",
		 exits, MARK_MESH, site->device);
}

/* The first chain also marks requests for the filter of ip6tables and of firewalld before 1.0. */
static void loopback6_chains(const struct mesh_site *site, struct buf *ret)
{
	auto_free char *exits = exit_match(site, AF_INET6);

	buf_addf(ret,
		 "chain loopback6_filter { type filter hook prerouting priority -301;\n"
		 "  iifname \"%s\" %s meta mark set 0x%x\n"
		 "  ip6 daddr " LOOPBACK6_PLACEHOLDER " drop; }\n"
		 "chain loopback6_rewrite { type filter hook prerouting priority -80;\n"
		 "  ip6 daddr ::1 iifname \"%s\" ip6 daddr set " LOOPBACK6_PLACEHOLDER "; }\n"
		 "chain loopback6_restore { type filter hook input priority raw;\n"
		 "  ip6 daddr " LOOPBACK6_PLACEHOLDER " ip6 daddr set ::1; }\n",
		 site->device, exits, MARK_MESH, site->device);
}

/*
 * The exit node itself answers pings to a pair address, so `network trace` can test only the
 * tunnel.
 */
static void ping_rules(const struct mesh_site *site, uint8_t family, struct buf *ret)
{
	const char *icmp = family == AF_INET ? "icmp" : "icmpv6";
	char own[NET_IP_TEXT];

	buf_addf(ret, "chain exit_ping { %s type echo-request dnat to %s; drop; }\n", icmp,
		 pair_text(family, site->mesh->number, 0, own));
}

/*
 * If tasks have different target ports, the chosen task is needed twice: as the DNAT address and to
 * look up the port. So it is first stored as the packet's destination, which DNAT would set anyway.
 */
static void kept_rules(struct buf *ret)
{
	buf_adds(ret, "map kept { type $addr . inet_proto . inet_service : inet_service; }\n"
		      "chain dnat_task_port {\n"
		      "  " DNAT_PORTS " $ip daddr : $ip daddr . meta l4proto . th dport map @kept\n"
		      "  " DNAT_PORTS " $ip daddr " TO_TARGET "; }\n");
}

static void mesh_base(const void *arg, uint8_t family, struct buf *ret)
{
	buf_adds(ret,
		 "map ports { type inet_proto . inet_service : mark; }\n"
		 "map ports_on { type $addr . inet_proto . inet_service : mark; flags interval; }\n"
		 "map exits { type inet_proto . inet_service : mark; }\n"
		 "map targets { type inet_proto . inet_service : inet_service; }\n"
		 "set attached { type $addr . $addr; flags interval; }\n"
		 "set link_addresses { type mark . $addr; }\n"
		 "set links { type mark . $addr . ifname; }\n"
		 "set here { type mark; }\n"
		 "set translated { type mark; }\n");
	nat_chains(arg, family, ret);
	entry_chains(arg, family, ret);
	kept_rules(ret);
	reply_chains(arg, family, ret);
	ping_rules(arg, family, ret);
	if (family == AF_INET6)
		loopback6_chains(arg, ret);
}

static void port_items(const struct net_service *s, const struct net_service_port *p,
		       struct balance_items *ret)
{
	auto_free char *key =
		xasprintf("%s . %u", net_port_protocol_name(p->protocol), p->published);
	char text[NET_PREFIX_TEXT];

	balance_item(ret, "exits", "%s : 0x%x", key, MARK_TASKS + s->number);
	balance_item(ret, "targets", "%s : %u", key, p->target);
	if (p->closed)
		return;
	LIST_EACH (on, &s->on) {
		if (!net_service_port_is_on(s, p, on))
			continue;
		if (on->len == 0)
			balance_item(ret, "ports", "%s : 0x%x", key, MARK_NODES + s->number);
		else
			balance_item(ret, "ports_on", "%s . %s : 0x%x", net_prefix_format(on, text),
				     key, MARK_NODES + s->number);
	}
}

static void address_items(const struct net_service *s, struct balance_items *ret)
{
	char ip[NET_IP_TEXT], subnet[NET_PREFIX_TEXT];

	LIST_EACH (a, &s->attached)
		balance_item(ret, "attached", "%s . %s", net_ip_format(&a->task, ip),
			     net_prefix_format(&a->subnet, subnet));
	LIST_EACH (a, &s->links) {
		net_ip_format(&a->ip, ip);
		balance_item(ret, "link_addresses", "0x%x . %s", MARK_NODES + s->number, ip);
		balance_item(ret, "links", "0x%x . %s . \"%s\"", MARK_NODES + s->number, ip,
			     a->device);
	}
}

static void mesh_items(const struct net_service *s, struct balance_items *ret)
{
	const struct balance_pool nodes = {.name = "nodes",
					   .mark = MARK_NODES + s->number,
					   .ends = &s->nodes,
					   .skip_here = true};
	const struct balance_pool tasks = {.name = "tasks",
					   .mark = MARK_TASKS + s->number,
					   .ends = &s->tasks,
					   .before = DNAT_PORTS,
					   .after = TO_TARGET};
	const struct balance_pool mixed = {.name = "mixed",
					   .mark = tasks.mark,
					   .ends = &s->tasks,
					   .before = s->family == AF_INET ? "ip daddr set"
									  : "ip6 daddr set",
					   .after = "goto dnat_task_port"};
	char text[NET_IP_TEXT];

	LIST_EACH (k, &s->kept)
		balance_item(ret, "kept", "%s . %s . %u : %u", net_ip_format(&k->task, text),
			     net_port_protocol_name(k->port.protocol), k->port.published,
			     k->port.target);
	LIST_EACH (p, &s->ports)
		port_items(s, p, ret);
	address_items(s, ret);
	balance_pool(ret, s, &nodes);
	if (s->tasks.n)
		balance_pool(ret, s, s->kept.n ? &mixed : &tasks);
	LIST_EACH (end, &s->nodes)
		if (end->here)
			balance_item(ret, "here", "0x%x", nodes.mark);
	if (s->translate)
		balance_item(ret, "translated", "0x%x", nodes.mark);
}

/* Adds the keys of the maps `ports` and `ports_on`, which a rule cannot test without a mark. */
static void firewalled_items(const struct net_service *s, struct balance_items *ret)
{
	char text[NET_PREFIX_TEXT];

	mesh_items(s, ret);
	LIST_EACH (p, &s->ports) {
		const char *protocol = net_port_protocol_name(p->protocol);

		LIST_EACH (on, &s->on) {
			if (p->closed || !net_service_port_is_on(s, p, on))
				continue;
			if (on->len == 0)
				balance_item(ret, "ports_keys", "%s . %u", protocol, p->published);
			else
				balance_item(ret, "ports_on_keys", "%s . %s . %u",
					     net_prefix_format(on, text), protocol, p->published);
		}
	}
}

static int port_order(const void *pa, const void *pb)
{
	const struct net_service_port *a = pa, *b = pb;

	return a->published != b->published ? a->published - b->published : a->target - b->target;
}

/*
 * Deletes the UDP flows of ports that are no longer published, which would otherwise stay alive
 * while they carry traffic.
 */
static int ports_forget(const struct net_change *c, struct err *e)
{
	LIST_OF(struct net_port) gone = {0};
	LIST_OF(struct net_service_port) kept = {0};
	int rc;

	LIST_EACH (s, &c->is)
		LIST_EACH (p, &(*s)->ports)
			if (p->protocol == NET_PORT_UDP)
				*LIST_ADD(&kept) = *p;
	if (kept.n)
		qsort(kept.v, kept.n, sizeof *kept.v, port_order);
	LIST_EACH (s, &c->was)
		LIST_EACH (p, &(*s)->ports)
			if (p->protocol == NET_PORT_UDP &&
			    !(kept.n && bsearch(p, kept.v, kept.n, sizeof *p, port_order)))
				*LIST_ADD(&gone) = (struct net_port){.protocol = p->protocol,
								     .host_port = p->published};
	rc = conntrack_forget(gone.v, gone.n, e);
	free(gone.v);
	free(kept.v);
	return rc;
}

static int links_fill(const struct net_services *services, struct err *e)
{
	struct net_link_addresses all = {0};
	int rc = net_services_are_restricted(services) ? net_link_addresses(&all, e) : 0;

	LIST_EACH (s, services) {
		(*s)->links.n = 0;
		LIST_EACH (a, &all)
			if (net_service_is_restricted_to(*s, &a->ip))
				*LIST_ADD(&(*s)->links) = *a;
	}
	free(all.v);
	return rc;
}

int net_mesh_change(const struct net_host *h, const struct net_mesh *m, const struct net_change *c,
		    struct err *e)
{
	struct mesh_site own = {.mesh = m, .firewalled = h->firewalled};
	const struct balance_site site = {&own,
					  mesh_base,
					  h->firewalled ? firewalled_items : mesh_items,
					  {true, m->ipv6 || m->data_ip.family == AF_INET6}};
	auto_buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = links_fill(&c->is, e);
	net_mesh_device(h, own.device);
	if (c->whole) /* a node without bridges has no `inet` table yet */
		nft_base_with_tunnels(&script, h);
	balance_script(h->tag, &site, c, &script);
	if (m->paths)
		path_script(h->tag, m, c->whole, &c->paths, &script);
	if (rc == 0 && c->whole)
		rc = net_forward_on(h, AF_INET, e);
	if (rc == 0 && c->whole && m->ipv6)
		rc = net_forward_on(h, AF_INET6, e);
	if (rc == 0 && c->whole)
		rc = mesh_link_make(h, m, e);
	if (rc == 0)
		rc = balance_run(&script, e);
	if (rc == 0)
		rc = ports_forget(c, e);
	if (rc == 0)
		rc = path_flows_forget(&c->paths, c->whole, e);
	return rc < 0 ? err_wrap(e, "cannot publish the services' ports") : 0;
}

static void node_write(const struct net_mesh *m, uint32_t node, bool keep, const char *table,
		       struct buf *ret)
{
	const struct net_mac mac = net_mesh_mac(node);
	char to[NET_IP_TEXT], from[NET_IP_TEXT], text[NET_MAC_TEXT];

	net_mac_format(&mac, text);
	for (int v6 = 0; v6 <= m->ipv6; v6++) {
		const char *map = v6 ? "nodes_ip6" : "nodes_ip";

		pair_text(v6 ? AF_INET6 : AF_INET, m->number, node, to);
		pair_text(v6 ? AF_INET6 : AF_INET, node, m->number, from);
		/* Add before deleting, because deleting a missing element would fail. */
		buf_addf(ret, "add element %s %s { %s : %s, %s : %s }\n", table, map, to, text,
			 from, text);
		if (!keep)
			buf_addf(ret, "delete element %s %s { %s, %s }\n", table, map, to, from);
	}
}

/*
 * The bridge accepts only packets with a pair address and no IPv4 loopback address. This holds even
 * if the host's own rules are flushed.
 */
static void bridge_table(const char *table, struct buf *ret)
{
	buf_addf(ret, "add table %s\ndelete table %s\ntable %s {\n", table, table, table);
	buf_adds(ret,
		 "map nodes_ip { type ipv4_addr : ether_addr; }\n"
		 "map nodes_ip6 { type ipv6_addr : ether_addr; }\n"
		 "chain set_dest_mac {\n"
		 "  ether daddr set ip daddr map @nodes_ip accept\n"
		 "  ether daddr set ip saddr map @nodes_ip accept\n"
		 "  ether daddr set ip6 daddr map @nodes_ip6 accept\n"
		 "  ether daddr set ip6 saddr map @nodes_ip6 accept; }\n"
		 "chain prerouting { type filter hook prerouting priority filter; policy drop;\n"
		 "  iifname \"" MESH_PORT "\" goto set_dest_mac\n"
		 "  ip daddr 240.0.0.0/4 ip saddr != 127.0.0.0/8 accept\n"
		 "  ip saddr 240.0.0.0/4 ip daddr != 127.0.0.0/8 accept\n"
		 "  ip6 daddr fd73:686f:616c::/96 accept\n"
		 "  ip6 saddr fd73:686f:616c::/96 accept; }\n}\n");
}

int net_mesh_nodes(const struct net_host *h, const struct net_mesh *m,
		   const struct net_mesh_nodes *nodes, struct err *e)
{
	auto_free char *table = xasprintf("bridge shoal_%s", h->tag);
	auto_close int netns = net_overlay_open(h, NET_MESH, e);
	auto_buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns < 0 ? netns : netns_enter(&visit, netns, e);

	if (nodes->whole)
		bridge_table(table, &script);
	if (nodes->whole && m->paths)
		path_bridge_script(table, m, &script);
	LIST_EACH (node, &nodes->add)
		node_write(m, *node, true, table, &script);
	LIST_EACH (node, &nodes->del)
		node_write(m, *node, false, table, &script);
	if (rc == 0)
		rc = balance_run(&script, e);
	return rc < 0 ? err_wrap(e, "cannot set the nodes of the routing mesh") : 0;
}

bool net_mesh_rules_exist(const struct net_host *h)
{
	auto_visit visit = NETNS_VISIT_INIT;

	return netns_enter(&visit, h->netns_fd, NULL) == 0 &&
	       nft_chain_has("ip", h->tag, "nat_prerouting", "goto published_ports");
}

/* The overlay is removed last, because after a crash it tells the next daemon to clean up. */
int net_mesh_remove(const struct net_host *h, struct err *e)
{
	auto_buf script = BUF_INIT(LIMIT_NFT_SCRIPT);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	balance_script(h->tag, &(struct balance_site){0}, &(struct net_change){.whole = true},
		       &script);
	if (rc == 0)
		rc = balance_run(&script, e);
	if (rc == 0)
		rc = mesh_policy_remove(e);
	netns_leave(&visit);
	return rc < 0 ? err_wrap(e, "cannot remove the routing mesh")
		      : net_overlay_remove(h, NET_MESH, e);
}
