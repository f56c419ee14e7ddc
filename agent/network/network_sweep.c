/*
 * Removes the network devices and rules that a crashed daemon left behind.
 *
 * The sweep runs once at startup. It blocks, so it runs on the thread pool with a copy of
 * everything that must be kept.
 */
#include "agent/network/endpoint/network_members.h"
#include "agent/network/networks.h"
#include "agent/network/overlay/mesh.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "base/log.h"
#include "net/sweep.h"

struct sweep {
	struct net_op op;
	struct net_known known;
	struct net_bridge *bridges;
	struct net_port *ports;
	const char **overlays, **endpoints;
	struct strs texts; /* owns the strings of `known` */
	struct strs parents;
	struct net_swept swept;
};

static const char *text_keep(struct strs *texts, const char *text)
{
	strs_add(texts, text);
	return texts->v[texts->n - 1];
}

struct net_bridge *network_bridges_copy(struct networks *nets, struct strs *texts, size_t *ret_n)
{
	struct net_bridge *v = xcalloc(HASH_COUNT(nets->nets) + 1, sizeof *v);
	struct engine_network_live *net;
	size_t n = 0;

	for (net = nets->nets; net; net = net->hh.next) {
		if (!hostnet_is(net, "bridge") || !hostnet_has_pools(net))
			continue;
		hostnet_bridge(net, &v[n]);
		v[n].id = text_keep(texts, v[n].id);
		v[n].name = text_keep(texts, v[n].name);
		n++;
	}
	*ret_n = n;
	return v;
}

static void known_fill(struct sweep *s, struct networks *nets)
{
	struct net_known *known = &s->known;
	struct engine_network_live *net;
	struct net_sandbox *sandbox;

	known->bridges = s->bridges = network_bridges_copy(nets, &s->texts, &known->bridge_count);
	known->ports = s->ports = network_ports_copy(nets, &known->port_count);
	network_members_copy(nets, &known->members);
	known->overlays = s->overlays;
	known->endpoints = s->endpoints;
	if (mesh_inherit(nets))
		s->overlays[known->overlay_count++] = SESSION_MESH;
	for (net = nets->nets; net; net = net->hh.next)
		if (hostnet_is(net, "overlay"))
			s->overlays[known->overlay_count++] = text_keep(&s->texts, net->pub.id);
	for (net = nets->nets; net; net = net->hh.next)
		if (net->settings.lan.kind)
			strs_add(&s->parents, net->settings.lan.parent);
	known->parents = (const char *const *)s->parents.v;
	known->parent_count = s->parents.n;
	for (sandbox = nets->sandboxes; sandbox; sandbox = sandbox->hh.next)
		LIST_EACH (ep, &sandbox->eps)
			s->endpoints[known->endpoint_count++] = text_keep(&s->texts, (*ep)->id);
}

static void network_sweep_run(struct net_op *op)
{
	struct sweep *s = container_of(op, struct sweep, op);

	op->job.status = net_sweep(&op->host, &s->known, &s->swept, &op->job.err);
}

/* A failed sweep does not prevent the daemon from starting. */
static void sweep_end(struct net_op *op)
{
	struct sweep *s = container_of(op, struct sweep, op);

	if (op->job.status < 0)
		log_warn("networks: cannot remove all leftovers of the previous daemon: %s",
			 err_text(&op->job.err));
	else if (s->swept.links || s->swept.namespaces)
		log_info("networks: removed %u interfaces and %u namespaces that an earlier "
			 "daemon left behind",
			 s->swept.links, s->swept.namespaces);
	free(s->bridges);
	free(s->ports);
	net_members_done(&s->known.members);
	free(s->overlays);
	free(s->endpoints);
	strs_done(&s->parents);
	strs_done(&s->texts);
	free(s);
}

void network_sweep(struct networks *nets)
{
	size_t n_nets = HASH_COUNT(nets->nets) + 1, n_eps = 1;
	struct sweep *s = xcalloc(1, sizeof *s);
	struct net_sandbox *sandbox;

	for (sandbox = nets->sandboxes; sandbox; sandbox = sandbox->hh.next)
		n_eps += sandbox->eps.n;
	s->overlays = xcalloc(n_nets, sizeof *s->overlays);
	s->endpoints = xcalloc(n_eps, sizeof *s->endpoints);
	known_fill(s, nets);
	s->op.run = network_sweep_run;
	s->op.end = sweep_end;
	net_op_start_first(nets, &s->op);
}
