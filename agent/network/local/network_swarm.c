/*
 * Bridge, macvlan and ipvlan networks with swarm scope.
 *
 * The managers know only the specification. Each node creates its own network from it, or from a
 * configuration network on that node. It does so when a container needs the network, so that an
 * error appears in the task's status and the next task retries. Until then the network has no
 * address pools and no database row. See local.h.
 */
#include <string.h>

#include "agent/network/local/local.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/network_store.h"
#include "base/log.h"
#include "model/wire/session.h"

void network_swarm_set(struct networks *nets, const struct network *n)
{
	struct engine_network_live *net = hostnet_find(nets, n->o.id);

	if (!net) {
		net = hostnet_new(nets, n->o.id, n->spec.name, n->spec.driver, "swarm");
		net->pub.created_ns = n->o.created;
		table_copy(&network_spec_table, &net->pub.spec, &n->spec);
	}
	net->state = NETWORK_READY;
	net->assigned = net->dns = true;
}

struct engine_network_live *network_swarm_find(const struct networks *nets, const char *id)
{
	struct engine_network_live *net = hostnet_find(nets, str_or_empty(id));

	return net && hostnet_is_local(net) && strcmp(net->pub.scope, "swarm") == 0 ? net : NULL;
}

bool network_swarm_confirm(struct networks *nets, const struct session_peers *p)
{
	struct engine_network_live *net = network_swarm_find(nets, p->network);

	if (!net || p->more)
		return net != NULL;
	net->received_version = p->version;
	if (nets->applied)
		nets->applied(nets->applied_arg, net->pub.id);
	return true;
}

static void subnets_give_back(struct engine_network_live *net)
{
	hostnet_pools_free(net);
	table_done(&ipam_table, &net->pub.ipam);
}

/* Removing */

struct swarm_lower {
	struct net_op op;
	struct network_devices devices;
};

static void swarm_lower_run(struct net_op *op)
{
	const struct swarm_lower *l = container_of(op, struct swarm_lower, op);

	op->job.status = network_devices_remove(&op->host, &l->devices, &op->job.err);
}

static void swarm_lower_end(struct net_op *op)
{
	struct engine_network_live *net = op->net;

	if (op->job.status < 0)
		log_error("network %s: %s", net->pub.name, err_text(&op->job.err));
	if (!net->dropped) {
		net->up = false;
		subnets_give_back(net);
		network_store_delete(net);
		if (net->state == NETWORK_REMOVING) /* not reassigned in the meantime */
			hostnet_drop(net);
	}
	free(container_of(op, struct swarm_lower, op));
}

void network_swarm_settle(struct engine_network_live *net)
{
	struct swarm_lower *l;

	if (network_swarm_find(net->nets, net->pub.id) != net || net->endpoints ||
	    net->state == NETWORK_REMOVING || net->nets->closing)
		return;
	/* Reset an assigned network only if it failed: its configuration may be fixed later. */
	if (net->assigned && !net->up_err.code)
		return;
	if (!net->assigned)
		net->state = NETWORK_REMOVING;
	l = xcalloc(1, sizeof *l);
	hostnet_devices_to_remove(net, &l->devices);
	hostnet_pools_free(net);
	net->up_err = ERR_INIT;
	l->op.alone = true;
	l->op.run = swarm_lower_run;
	l->op.end = swarm_lower_end;
	net_op_start(net->nets, net, &l->op);
}

/* Allocating subnets */

struct swarm_fill {
	struct net_op op;
	struct net_prefix *routes;
	size_t n;
	struct net_foreigns foreign;
};

static void swarm_fill_run(struct net_op *op)
{
	struct swarm_fill *f = container_of(op, struct swarm_fill, op);

	op->job.status = net_host_subnets(&op->host, &f->routes, &f->n, &op->job.err);
	if (op->job.status == 0)
		op->job.status = net_foreign_bridges(&op->host, &f->foreign, &op->job.err);
}

static int subnets_give(struct engine_network_live *net, const struct swarm_fill *f, struct err *e)
{
	int rc = network_spec_complete(net->nets, net->pub.id, &net->pub.spec, e);

	if (rc == 0)
		rc = network_choose(net, f->routes, f->n, &f->foreign, e);
	if (rc == 0)
		rc = network_store_put(net, e);
	if (rc == 0)
		return 0;
	subnets_give_back(net);
	return err_wrap(e, "network %s", net->pub.name);
}

static bool lacks_subnets(const struct engine_network_live *net)
{
	return net->state == NETWORK_READY && hostnet_is_local(net) && !hostnet_has_pools(net);
}

static bool is_to_be_lowered(const struct engine_network_live *net)
{
	for (const struct net_op *op = net->first; op; op = op->next)
		if (op->run == swarm_lower_run)
			return true;
	return false;
}

static void swarm_fill_end(struct net_op *op)
{
	struct swarm_fill *f = container_of(op, struct swarm_fill, op);

	if (op->job.status == 0 && lacks_subnets(op->net) && !is_to_be_lowered(op->net))
		op->job.status = subnets_give(op->net, f, &op->job.err);
	free(f->routes);
	free(f->foreign.v);
	net_op_reply(op);
}

bool network_swarm_want(struct networks *nets, const struct container *c, engine_done cb, void *arg)
{
	LIST_EACH (s, &c->networks.endpoints) {
		struct engine_network_live *net =
			hostnet_find(nets, str_or_empty(s->value.network));
		struct swarm_fill *f;

		if (!net || !lacks_subnets(net))
			continue;
		f = xcalloc(1, sizeof *f);
		f->op = (struct net_op){.alone = true,
					.run = swarm_fill_run,
					.end = swarm_fill_end,
					.done = cb,
					.arg = arg};
		net_op_start(nets, net, &f->op);
		return false;
	}
	return true;
}
