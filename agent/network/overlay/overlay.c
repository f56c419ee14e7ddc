/*
 * The life cycle of an overlay on this host.
 *
 * The managers assign an overlay to the node. Its devices are created when the first container
 * needs them, and removed once it is unassigned and has no endpoints. See overlay.h and
 * agent/engine/engine.h.
 */
#include "agent/network/overlay/overlay.h"

#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_nat.h"
#include "agent/network/local/local.h"
#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/encryption.h"
#include "agent/network/overlay/mesh.h"
#include "agent/network/overlay/overlay_mtu.h"
#include "agent/network/overlay/tunnel_filter.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/network_store.h"
#include "base/limits/network/balancer.h"
#include "base/log.h"

struct engine_network_live *overlay_find(const struct networks *nets, const char *id)
{
	struct engine_network_live *net =
		strcmp(id, SESSION_MESH) == 0 ? mesh_network(nets) : hostnet_find(nets, id);

	return net && net->table ? net : NULL;
}

struct engine_network_live *overlay_next(const struct networks *nets,
					 struct engine_network_live *net)
{
	if (!net)
		return mesh_network(nets);
	net = net == mesh_network(nets) ? nets->nets : net->hh.next;
	while (net && !net->table)
		net = net->hh.next;
	return net;
}

bool overlay_is_here(const struct networks *nets, const struct session_peer *task)
{
	return task->node && strcmp(task->node, nets->node) == 0;
}

bool overlay_is_reachable(const struct networks *nets, const struct session_peer *p)
{
	struct net_ip ip;

	return net_ip_parse(str_or_empty(p->tunnel), &ip) == 0 && ip.family == nets->data_ip.family;
}

struct net_overlay overlay_settings(const struct engine_network_live *net, const char *id)
{
	const struct networks *nets = net->nets;
	struct net_overlay o = {.id = id,
				.vni = net->pub.vni,
				.data_ip = nets->data_ip,
				.encrypted = network_is_encrypted(&net->pub.spec)};

	if (!net_ip_equal(&nets->advertised_ip, &nets->data_ip))
		o.nat_ip = nets->advertised_ip;
	overlay_mtu_choose(net, &o);
	return o;
}

static bool settings_equal(const struct net_overlay *a, const struct net_overlay *b)
{
	return a->vni == b->vni && a->mtu == b->mtu && a->mtu_limit == b->mtu_limit &&
	       net_ip_equal(&a->data_ip, &b->data_ip) && net_ip_equal(&a->nat_ip, &b->nat_ip);
}

/* An operation that creates the overlay's devices and applies its table, if there is one yet. */

struct raise_overlay {
	struct net_op op;
	struct net_overlay overlay;
	char id[ID_HOST_LEN + 1];
	unsigned mtu_max;
	bool known;
	struct net_peers peers;
	uint64_t version;
	struct balancer_work *balance;
	struct tunnel_filter_work filter;
	struct overlay_members members;
};

static void raise_fill(struct net_op *op)
{
	struct raise_overlay *r = container_of(op, struct raise_overlay, op);

	tunnel_filter_begin(op->nets, &r->filter);
	overlay_members_get(op->net, &r->members);
	op->net->balancer->whole = true;
	if (overlay_table_is_complete(op->net->table))
		r->balance = balancer_work_begin(op->net->balancer);
}

static void raise_run(struct net_op *op)
{
	struct raise_overlay *r = container_of(op, struct raise_overlay, op);
	struct err *e = &op->job.err;
	unsigned mtu = 0;
	int rc;

	if (r->overlay.mtu)
		(void)net_overlay_mtu_max(&op->host, &r->overlay, &r->mtu_max, NULL);
	if (!r->overlay.data_ip.family)
		rc = err_set(e, -EAGAIN,
			     "this node's address for overlay traffic is not known yet");
	else
		rc = net_overlay_create(&op->host, &r->overlay, &mtu, NULL, e);
	if (rc != -EEXIST)
		tunnel_filter_run(&r->filter, &op->host);
	if (rc == 0)
		rc = net_overlay_endpoints_fit(&op->host, r->id, r->members.v, r->members.n, mtu,
					       e);
	if (rc == 0 && r->known)
		rc = net_overlay_peers_apply(&op->host, r->id, r->peers.v, r->peers.n, NULL, e);
	op->job.status = rc;
	if (rc == 0)
		balancer_work_run(r->balance, &op->host);
}

static void raise_end(struct net_op *op)
{
	struct raise_overlay *r = container_of(op, struct raise_overlay, op);
	struct engine_network_live *net = op->net;
	const struct net_overlay now = overlay_settings(net, r->id);
	bool same = settings_equal(&r->overlay, &now) &&
		    op->host.vxlan_port == net->nets->host.vxlan_port;
	int status = op->job.status;

	net->raising = false;
	net->mtu_max = r->mtu_max;
	net->mtu_limit = r->overlay.mtu_limit;
	net->up = status == 0 && same;
	if (status < 0 && status != net->up_err.code)
		log_error("overlay network %s: %s", net->pub.name, err_text(&op->job.err));
	net->up_err = op->job.err;
	(void)balancer_work_end(net->balancer, r->balance);
	if (status < 0)
		balancer_later(net->balancer, &net->balancer->retry_ms, LIMIT_BALANCE_AGAIN_MS);
	else if (r->known)
		overlay_table_applied(net->table, r->version, true);
	tunnel_filter_end(&r->filter);
	overlay_members_done(&r->members);
	free(r->peers.v);
	free(r);
	if (status == 0 && !same && net->state != NETWORK_REMOVING)
		hostnet_raise(net);
	tunnel_filter_sync(net->nets);
}

struct net_op *overlay_raise_op(struct engine_network_live *net)
{
	struct raise_overlay *r = xcalloc(1, sizeof *r);

	(void)snprintf(r->id, sizeof r->id, "%s", net->pub.id);
	r->overlay = overlay_settings(net, r->id);
	r->known = overlay_table_peers(net->table, &r->peers);
	r->version = overlay_table_version(net->table);
	net->queued_sync = NULL; /* later changes must be queued after this operation */
	r->op.fill = raise_fill;
	r->op.run = raise_run;
	r->op.end = raise_end;
	return &r->op;
}

/* Removing */

struct lower {
	struct net_op op;
	char id[ID_HOST_LEN + 1];
};

static void lower_run(struct net_op *op)
{
	struct lower *l = container_of(op, struct lower, op);

	op->job.status = net_overlay_remove(&op->host, l->id, &op->job.err);
}

static void lower_end(struct net_op *op)
{
	struct lower *l = container_of(op, struct lower, op);
	struct engine_network_live *net = op->net;

	net->up = false;
	net->up_err = (struct err){0};
	if (op->job.status < 0)
		log_error("overlay network %s: %s", net->pub.name, err_text(&op->job.err));
	if (net->state == NETWORK_REMOVING && !net->dropped) { /* not reassigned in the meantime */
		overlay_store_delete(net);
		network_store_delete(net);
		hostnet_drop(net);
	}
	encryption_schedule(op->nets);
	if (!net->dropped) /* otherwise once its table is freed */
		tunnel_filter_sync(op->nets);
	free(l);
}

void overlay_settle(struct engine_network_live *net)
{
	struct lower *l;

	network_swarm_settle(net);
	if (!hostnet_is(net, "overlay") || net->endpoints || net->assigned || net->dropped ||
	    net->state == NETWORK_REMOVING || net->nets->closing)
		return;
	log_debug("removing overlay network %s: it has no endpoints and is no longer assigned to "
		  "this node",
		  net->pub.name);
	net->state = NETWORK_REMOVING;
	net->up = false; /* any later use queues its creation after this removal */
	l = xcalloc(1, sizeof *l);
	(void)snprintf(l->id, sizeof l->id, "%s", net->pub.id);
	l->op.alone = true;
	l->op.run = lower_run;
	l->op.end = lower_end;
	net_op_start(net->nets, net, &l->op);
}

/* Assignments from the managers */

void engine_overlay_node(struct engine *engine, const char *data_addr, uint16_t data_port)
{
	engine_overlay_node_nat(engine, data_addr, data_addr, data_port);
}

void engine_overlay_node_nat(struct engine *engine, const char *advertised, const char *source,
			     uint16_t data_port)
{
	struct networks *nets = engine_networks_of(engine);
	struct engine_network_live *net;
	struct err err = ERR_INIT;
	struct net_ip ip, outside;

	if (net_ip_parse(str_or_empty(source), &ip) < 0 ||
	    net_ip_parse(str_or_empty(advertised), &outside) < 0)
		return;
	if (net_ip_equal(&ip, &nets->data_ip) && net_ip_equal(&outside, &nets->advertised_ip) &&
	    data_port == nets->host.vxlan_port)
		return;
	log_debug("overlay networks: this node's tunnel endpoint is now %s (locally %s), port %u",
		  advertised, source, data_port);
	nets->data_ip = ip;
	nets->advertised_ip = outside;
	encryption_schedule(nets);
	nets->host.vxlan_port = data_port;
	nets->host.tunnels = true;
	nets->hooks->rules_renew(nets);
	if (networks_data_save(nets, &err) < 0)
		log_error("network database: %s", err_text(&err));
	for (net = NULL; (net = overlay_next(nets, net));) {
		net->up = false; /* the tunnel endpoint has changed */
		if (net->endpoints)
			hostnet_raise(net);
	}
	if (overlay_table_is_complete(mesh_network(nets)->table))
		mesh_settle(nets);
}

void engine_overlay_self(struct engine *engine, const char *node)
{
	struct networks *nets = engine_networks_of(engine);
	struct err err = ERR_INIT;

	if (strcmp(nets->node, node) == 0)
		return;
	(void)snprintf(nets->node, sizeof nets->node, "%s", node);
	if (networks_data_save(nets, &err) < 0)
		log_error("network database: %s", err_text(&err));
}

/* Validates an ID, which is used in file names. */
static bool overlay_is_id(const char *id)
{
	size_t n = strlen(id);

	return n > 0 && n <= ID_HOST_LEN && strspn(id, "0123456789abcdefghijklmnopqrstuvwxyz") == n;
}

void engine_overlay_set(struct engine *engine, const struct network *n)
{
	struct networks *nets = engine_networks_of(engine);
	struct engine_network_live *net = hostnet_find(nets, n->o.id);
	struct err err = ERR_INIT;

	if (!net && !overlay_is_id(n->o.id)) {
		log_error("ignoring a network from the managers with the invalid ID \"%.64s\"",
			  n->o.id);
		return;
	}
	if (network_driver_is_local(n->spec.driver)) {
		network_swarm_set(nets, n);
		return;
	}
	if (!net)
		net = hostnet_new(nets, n->o.id, n->spec.name, "overlay", "swarm");
	if (!net->assigned)
		log_debug("overlay network %s (%s): assigned to this node with VXLAN ID %u",
			  n->spec.name, n->o.id, n->vni);
	if (!net->table)
		net->table = overlay_table_new(net);
	net->state = NETWORK_READY;
	if (!net->assigned)
		encryption_schedule(nets);
	net->assigned = true;
	net->dns = true;
	net->pub.created_ns = n->o.created;
	net->pub.vni = n->vni;
	table_done(&network_spec_table, &net->pub.spec);
	table_copy(&network_spec_table, &net->pub.spec, &n->spec);
	table_done(&ipam_table, &net->pub.ipam);
	table_copy(&ipam_table, &net->pub.ipam, &n->ipam);
	if (network_store_put(net, &err) < 0)
		log_error("cannot store overlay network %s: %s", net->pub.name, err_text(&err));
}

void engine_overlay_gone(struct engine *engine, const char *id)
{
	struct engine_network_live *net = hostnet_find(engine_networks_of(engine), id);

	/* Remove the mesh by applying an empty table with version 0. */
	if (strcmp(id, SESSION_MESH) == 0)
		(void)engine_overlay_peers(
			engine,
			&(struct session_peers){.network = (char *)SESSION_MESH, .complete = true});
	if (!net || strcmp(net->pub.scope, "swarm") != 0)
		return;
	log_debug("overlay network %s: no longer needed by any task on this node", net->pub.name);
	net->assigned = false;
	overlay_settle(net);
}

/* Tables */

int engine_overlay_peers(struct engine *engine, const struct session_peers *p)
{
	struct engine_network_live *net =
		p->network ? overlay_find(engine_networks_of(engine), p->network) : NULL;

	if (!net)
		return network_swarm_confirm(engine_networks_of(engine), p) ? 0 : -ESTALE;
	return overlay_receive(net, p);
}

uint64_t engine_overlay_version(struct engine *engine, const char *id)
{
	const struct engine_network_live *local =
		network_swarm_find(engine_networks_of(engine), id);
	const struct engine_network_live *net = overlay_find(engine_networks_of(engine), id);

	if (!net)
		return local ? local->received_version : 0;
	/*
	 * Without devices, having the table is enough, because it is applied when they are created.
	 */
	return net->up || net->raising ? overlay_table_applied_version(net->table)
				       : overlay_table_version(net->table);
}

void engine_overlay_watch(struct engine *engine, void (*applied)(void *arg, const char *id),
			  void *arg)
{
	struct networks *nets = engine_networks_of(engine);

	nets->applied = applied;
	nets->applied_arg = arg;
}
