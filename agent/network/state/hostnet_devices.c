/*
 * Describes, creates and removes the devices of a network. See hostnet.h.
 */
#include <stdio.h>
#include <string.h>

#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "base/log.h"
#include "net/firewall/foreign_firewall.h"

void hostnet_bridge(const struct engine_network_live *net, struct net_bridge *ret)
{
	*ret = (struct net_bridge){
		.id = net->pub.id,
		.name = net->settings.device,
		.ip4 = net->gateway[0],
		.ip6 = net->gateway[1],
		.mtu = net->settings.mtu,
		.internal = net->pub.spec.internal,
		.icc = net->settings.icc,
		.masquerade = net->settings.masquerade,
		.borrowed = net->pub.borrowed,
		.addressed = {net->pub.addressed4, net->pub.addressed6},
		.access = net->settings.access,
	};
	if (net->nets->open6 && ret->access.mode[1] == NET_GATEWAY_NAT && !ret->internal &&
	    strcmp(net->pub.name, NETWORK_GATEWAY) != 0)
		ret->access.mode[1] = NET_GATEWAY_OPEN;
}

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

void hostnet_segment(const struct engine_network_live *net, struct segment_copy *ret)
{
	bool overlay = hostnet_is(net, "overlay");

	(void)snprintf(ret->id, sizeof ret->id, "%s", net->pub.id);
	memcpy(ret->device, net->settings.device, sizeof ret->device);
	ret->segment = (struct net_segment){.bridge = overlay ? NULL : ret->device,
					    .overlay = overlay ? ret->id : NULL,
					    .lan = net->settings.lan};
}

static void devices_copy(const struct engine_network_live *net, struct network_devices *ret)
{
	*ret = (struct network_devices){.lan = net->settings.lan};
	if (!hostnet_is(net, "bridge"))
		return;
	hostnet_bridge(net, &ret->bridge);
	(void)snprintf(ret->id, sizeof ret->id, "%s", net->pub.id);
	memcpy(ret->device, net->settings.device, sizeof ret->device);
	ret->bridge.id = ret->id;
	ret->bridge.name = ret->device;
}

void hostnet_devices_to_remove(const struct engine_network_live *net, struct network_devices *ret)
{
	*ret = (struct network_devices){0};
	if (!hostnet_has_pools(net))
		return;
	devices_copy(net, ret);
	for (const struct engine_network_live *o = net->nets->nets; o; o = o->hh.next)
		if (o != net && o->state != NETWORK_REMOVING &&
		    strcmp(o->settings.lan.parent, ret->lan.parent) == 0)
			ret->lan.kind = NET_LAN_NONE;
}

int network_devices_remove(const struct net_host *h, const struct network_devices *d, struct err *e)
{
	if (d->lan.kind)
		return net_lan_remove(h, &d->lan, e);
	return d->bridge.name ? net_bridge_remove(h, &d->bridge, e) : 0;
}

struct raise_local {
	struct net_op op;
	struct network_devices devices;
	bool is_new;
};

static void raise_lan_run(struct net_op *op)
{
	const struct raise_local *r = container_of(op, struct raise_local, op);

	op->job.status = net_lan_create(&op->host, &r->devices.lan, r->is_new, &op->job.err);
}

static void raise_bridge_run(struct net_op *op)
{
	struct raise_local *r = container_of(op, struct raise_local, op);
	struct err e = ERR_INIT;

	if (!atomic_exchange(&op->nets->passes, true) && net_foreign_iptables(&op->host, &e) < 0)
		log_warn("networks: %s", err_text(&e));
	op->job.status = net_bridge_create(&op->host, &r->devices.bridge, &op->job.err);
	/* we do not own it, so leave its zone alone */
	if (op->job.status < 0 || r->devices.bridge.borrowed)
		return;
	if (net_foreign_firewalld(&op->host, &r->devices.bridge.name, 1, &e) < 0) {
		log_warn("networks: %s", err_text(&e));
		atomic_store(&op->nets->zone_missing, true);
	}
}

static void raise_local_end(struct net_op *op)
{
	struct raise_local *r = container_of(op, struct raise_local, op);
	struct engine_network_live *net = op->net;

	net->raising = false;
	net->up = op->job.status == 0;
	net->up_err = net->up ? ERR_INIT : op->job.err; /* a success may follow a handled error */
	if (!net->up && net->state == NETWORK_READY)
		log_error("network %s: %s", net->pub.name, err_text(&net->up_err));
	op->nets->hooks->rules_changed(op->nets);
	free(r);
}

static struct net_op *raise_local_op(struct engine_network_live *net)
{
	struct raise_local *r = xcalloc(1, sizeof *r);

	devices_copy(net, &r->devices);
	r->is_new = net->state == NETWORK_MAKING;
	r->op.run = r->devices.lan.kind ? raise_lan_run : raise_bridge_run;
	r->op.end = raise_local_end;
	return &r->op;
}

void hostnet_raise(struct engine_network_live *net)
{
	bool local = hostnet_has_pools(net);
	struct net_op *op;

	/*
	 * Always raise a borrowed bridge: the operator may have recreated it or flushed its
	 * addresses.
	 */
	if ((net->up && !net->pub.borrowed) || net->raising || (!local && !net->table))
		return;
	op = local ? raise_local_op(net) : net->ops->raise_op(net);
	op->alone = true;
	net->raising = net->drift.awaits_op = true;
	net_op_start(net->nets, net, op);
}

void hostnet_reapply(struct engine_network_live *net)
{
	net->up = net->raising = false;
	hostnet_raise(net);
}
