/*
 * One network of this host: lookup, address pools and devices. See hostnet.h.
 */
#include "agent/network/state/hostnet.h"

#include <stdio.h>
#include <string.h>
#include <utlist.h>
#include <sys/epoll.h>

#include "agent/network/state/network_op.h"
#include "base/clock.h"
#include "base/log.h"
#include "net/firewall/foreign_firewall.h"

struct engine_network_live *hostnet_new(struct networks *nets, const char *id, const char *name,
					const char *driver, const char *scope)
{
	struct engine_network_live *net = xcalloc(1, sizeof *net);

	net->nets = nets;
	net->pub.id = xstrdup(id);
	net->pub.name = xstrdup(name);
	net->pub.driver = xstrdup(driver);
	net->pub.scope = xstrdup(scope);
	net->pub.live = net;
	net->drift = (struct drift_state){.awaits_op = true, .monitor = -1};
	HASH_ADD_KEYPTR(hh, nets->nets, net->pub.id, strlen(net->pub.id), net);
	return net;
}

void hostnet_pools_free(struct engine_network_live *net)
{
	LIST_EACH (s, &net->subnets)
		addr_pool_free(s->pool);
	free(TAKE_PTR(net->subnets.v));
	net->subnets.n = 0;
	memset(net->gateway, 0, sizeof net->gateway);
}

/* A child process may briefly share the socket, and closing would then leave it in the set. */
void hostnet_monitor_close(struct engine_network_live *net)
{
	if (net->drift.monitor >= 0)
		(void)epoll_ctl(net->nets->reconciler.epoll, EPOLL_CTL_DEL, net->drift.monitor,
				NULL);
	fd_close_at(&net->drift.monitor);
}

void hostnet_check_cancel(struct engine_network_live *net)
{
	if (net->drift.due_ms)
		DL_DELETE2(net->nets->reconciler.due, net, drift.prev, drift.next);
	net->drift.due_ms = 0;
}

void hostnet_free(struct engine_network_live *net)
{
	hostnet_check_cancel(net);
	hostnet_pools_free(net);
	if (net->table)
		net->ops->free(net);
	names_done(&net->names);
	hostnet_monitor_close(net);
	free(net->drift.watched.v);
	drift_log_done(&net->drift.log);
	table_done(&engine_network_table, &net->pub);
	free(net);
}

void hostnet_drop(struct engine_network_live *net)
{
	HASH_DEL(net->nets->nets, net);
	net->dropped = true;
	if (!net->running && !net->aside && !net->first)
		hostnet_free(net);
}

bool hostnet_is(const struct engine_network_live *net, const char *driver)
{
	return strcmp(net->pub.driver, driver) == 0;
}

bool hostnet_is_local(const struct engine_network_live *net)
{
	return network_driver_is_local(net->pub.driver);
}

bool hostnet_has_pools(const struct engine_network_live *net)
{
	return net->subnets.n > 0;
}

bool hostnet_has_family(const struct engine_network_live *net, int at)
{
	return net->gateway[at].ip.family != 0;
}

const struct hostnet_subnet *hostnet_subnet_of(const struct engine_network_live *net,
					       const struct net_ip *ip)
{
	LIST_EACH (s, &net->subnets)
		if (net_prefix_contains(addr_pool_subnet(s->pool), ip))
			return s;
	return NULL;
}

bool hostnet_address_take(struct engine_network_live *net, const struct net_ip *ip)
{
	const struct hostnet_subnet *s = hostnet_subnet_of(net, ip);

	return s && addr_pool_take(s->pool, ip);
}

bool hostnet_address_next(struct engine_network_live *net, int at, struct net_ip *ret)
{
	LIST_EACH (s, &net->subnets)
		if (FAMILY_AT(s->gateway.ip.family) == at && addr_pool_next(s->pool, ret))
			return true;
	return false;
}

int hostnet_pool_add(struct engine_network_live *net, struct ipam_pool *config, struct err *e)
{
	struct net_prefix gateway;
	struct addr_pool *pool;
	char text[NET_IP_TEXT];
	int at, rc;

	rc = addr_pool_of(&pool, config, &gateway, e);
	if (rc < 0)
		return rc;
	at = FAMILY_AT(gateway.ip.family);
	if (!network_spec_has_family(&net->pub.spec, gateway.ip.family)) {
		addr_pool_free(pool); /* as in Docker, unused until its family is enabled */
		return 0;
	}
	*LIST_ADD(&net->subnets) = (struct hostnet_subnet){pool, gateway};
	if (!hostnet_has_family(net, at))
		net->gateway[at] = gateway;
	if (!config->gateway || !*config->gateway)
		str_set(&config->gateway, net_ip_format(&gateway.ip, text));
	return 0;
}

int hostnet_configure(struct engine_network_live *net, struct err *e)
{
	int rc = 0;

	hostnet_pools_free(net);
	if (hostnet_is_local(net)) {
		rc = network_settings_read(&net->pub.spec, net->pub.id, &net->settings, e);
		net->dns = !net->predefined && strcmp(net->pub.name, NETWORK_GATEWAY) != 0;
		for (size_t i = 0; rc == 0 && i < net->pub.ipam.config.n; i++)
			rc = hostnet_pool_add(net, &net->pub.ipam.config.v[i], e);
	}
	return rc;
}

bool hostnet_name_is_gateway(const char *name)
{
	return strcmp(name, NETWORK_GATEWAY) == 0 || strcmp(name, NETWORK_GATEWAY_CUSTOM) == 0;
}

struct engine_network_live *hostnet_gateway(const struct networks *nets)
{
	struct engine_network_live *net = hostnet_by_name(nets, NETWORK_GATEWAY_CUSTOM);

	if (net && net->state == NETWORK_READY && !net->removal && hostnet_is(net, "bridge") &&
	    !net->pub.spec.internal && strcmp(net->pub.scope, "local") == 0)
		return net;
	return hostnet_by_name(nets, NETWORK_GATEWAY);
}

struct engine_network_live *hostnet_find(const struct networks *nets, const char *id)
{
	struct engine_network_live *net;

	HASH_FIND_STR(nets->nets, id, net);
	return net;
}

struct engine_network_live *hostnet_by_name(const struct networks *nets, const char *name)
{
	struct engine_network_live *net, *next;

	HASH_ITER (hh, nets->nets, net, next)
		if (strcmp(net->pub.name, name) == 0)
			return net;
	return NULL;
}

static bool hostnet_is_shown(const struct engine_network_live *net)
{
	return net->state != NETWORK_MAKING;
}

int hostnet_resolve(const struct networks *nets, const char *ref, struct engine_network_live **ret,
		    struct err *e)
{
	struct engine_network_live *net = hostnet_find(nets, ref), *next, *found = NULL;
	size_t n = strlen(ref);

	if (!net || !hostnet_is_shown(net))
		net = hostnet_by_name(nets, ref);
	if (net && hostnet_is_shown(net)) {
		*ret = net;
		return 0;
	}
	HASH_ITER (hh, nets->nets, net, next) {
		if (n == 0 || !hostnet_is_shown(net) || strncmp(net->pub.id, ref, n) != 0)
			continue;
		if (found)
			return err_set(
				e, -EINVAL,
				"network %s is ambiguous: it is a prefix of several network IDs",
				ref);
		found = net;
	}
	if (!found)
		return err_set(e, -ENOENT, "network %s not found", ref);
	*ret = found;
	return 0;
}

int engine_network_find(struct engine *engine, const char *ref, const struct engine_network **ret,
			struct err *err)
{
	struct engine_network_live *net;
	int rc = hostnet_resolve(engine_networks_of(engine), ref, &net, err);

	if (rc == 0)
		*ret = &net->pub;
	return rc;
}

const struct engine_network **engine_networks(struct engine *engine, size_t *ret_n)
{
	struct networks *nets = engine_networks_of(engine);
	const struct engine_network **v = xcalloc(HASH_COUNT(nets->nets) + 1, sizeof *v);
	struct engine_network_live *net, *next;

	*ret_n = 0;
	HASH_ITER (hh, nets->nets, net, next)
		if (hostnet_is_shown(net))
			v[(*ret_n)++] = &net->pub;
	return v;
}

void network_event_emit(struct engine_network_live *net, const char *action, const char *container)
{
	struct strmap attributes = {0};
	struct engine_event ev = {.type = "network",
				  .action = action,
				  .id = net->pub.id,
				  .scope = net->pub.scope,
				  .time_ns = clock_wall_ns(),
				  .attributes = &attributes};

	strmap_set(&attributes, "name", net->pub.name);
	strmap_set(&attributes, "type", net->pub.driver);
	if (container)
		strmap_set(&attributes, "container", container);
	engine_event(net->nets->engine, &ev);
	strmap_done(&attributes);
}

/* Devices */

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
	net->up_err = op->job.err;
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
