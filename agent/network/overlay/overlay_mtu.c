/*
 * Chooses an overlay's MTU, and checks a configured one against the uplink. See overlay_mtu.h.
 */
#include "agent/network/overlay/overlay_mtu.h"

#include <fcntl.h>

#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/mesh.h"
#include "agent/network/overlay/overlay.h"
#include "agent/network/state/hostnet.h"
#include "base/limits/network/tunnel.h"

unsigned overlay_mtu_configured(const struct engine_network_live *net)
{
	const char *text = strmap_get(&net->pub.spec.options, OPTION_MTU);
	unsigned long v = text ? strtoul(text, NULL, 10) : 0;

	return v >= 68 && v <= 65535 ? (unsigned)v : 0;
}

static bool carries_ipv6(const struct engine_network_live *net)
{
	if (net != mesh_network(net->nets))
		return net->pub.spec.enable_ipv6;
	for (const struct balanced *s = net->balancer->services; s; s = s->hh.next)
		if (s->frontend && s->frontend->ipv6)
			return true;
	return false;
}

/*
 * No node can push the others below IPv6's minimum. A node whose own uplink is too small for that
 * refuses the tasks of such an overlay. It must take part in the mesh, though, so there it uses the
 * same MTU and fragments the tunnel's packets, which the kernel does only for IPv4.
 */
void overlay_mtu_choose(const struct engine_network_live *net, struct net_overlay *o)
{
	const struct engine_network_live *mesh = mesh_network(net->nets);
	const struct session_peer *uplinks = overlay_table_find(mesh->table, SESSION_UPLINKS);

	o->mtu = overlay_mtu_configured(net);
	if (o->mtu || !uplinks || uplinks->uplink_mtu < LIMIT_UPLINK_MTU_MIN)
		return;
	o->mtu_limit = uplinks->uplink_mtu - net_overlay_overhead(o);
	if (o->mtu_limit >= NET_MTU_MIN_IP6 || !carries_ipv6(net))
		return;
	o->mtu_limit = NET_MTU_MIN_IP6;
	if (net == mesh && o->data_ip.family == AF_INET)
		o->mtu = NET_MTU_MIN_IP6;
}

void overlay_mtu_follow(struct networks *nets)
{
	for (struct engine_network_live *net = NULL; (net = overlay_next(nets, net));) {
		if (!net->up || net->state != NETWORK_READY || nets->closing ||
		    overlay_settings(net, net->pub.id).mtu_limit == net->mtu_limit)
			continue;
		net->up = false;
		hostnet_raise(net);
	}
}

/* After the daemon's start, a sandbox has no descriptor until its container is found again. */
static void member_add(const struct net_ep *ep, struct overlay_members *ret)
{
	const struct net_sandbox *sandbox = ep->sandbox;
	struct net_overlay_member *m = LIST_ADD(ret);
	struct container *c;

	*m = (struct net_overlay_member){
		.netns_fd = sandbox->netns < 0 ? -1 : fcntl(sandbox->netns, F_DUPFD_CLOEXEC, 0)};
	net_endpoint_name(ep->id, m->port);
	if (engine_container_find(sandbox->nets->engine, sandbox->id, &c, NULL) == 0)
		m->pid = c->pid;
}

void overlay_members_get(const struct engine_network_live *net, struct overlay_members *ret)
{
	for (const struct net_sandbox *s = net->nets->sandboxes; s; s = s->hh.next)
		LIST_EACH (ep, &s->eps)
			if ((*ep)->net == net && !s->leaving)
				member_add(*ep, ret);
}

void overlay_members_done(struct overlay_members *m)
{
	LIST_EACH (member, m)
		fd_close_at(&member->netns_fd);
	free(m->v);
}

int overlay_mtu_check(const struct engine_network_live *net, unsigned max, struct err *e)
{
	if (overlay_mtu_configured(net) <= max)
		return 0;
	return err_set(e, -EAGAIN,
		       "network %s has an MTU of %u, but this node's uplink allows at most %u: "
		       "create it without the option " OPTION_MTU ", or raise the uplink's MTU",
		       net->pub.name, overlay_mtu_configured(net), max);
}

void overlay_mtu_warnings(const struct networks *nets, struct strs *ret)
{
	for (struct engine_network_live *net = NULL; (net = overlay_next(nets, net));) {
		auto_free char *text = NULL;
		struct err e = ERR_INIT;

		if (!net->mtu_max || overlay_mtu_check(net, net->mtu_max, &e) == 0)
			continue;
		text = xasprintf("WARNING: %s", err_text(&e));
		strs_add(ret, text);
	}
}
