/*
 * Firewall rules that refer to individual containers. See network_members.h.
 */
#include "agent/network/endpoint/network_members.h"

#include <string.h>

#include "agent/network/endpoint/container.h"
#include "agent/network/endpoint/network_links.h"
#include "agent/network/endpoint/network_ports.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/limits/network/network.h"
#include "base/log.h"

/* As in Docker, links open ports only in the network "bridge". */
static bool opens_by_links(const struct engine_network_live *net)
{
	return !net->settings.icc && strcmp(net->pub.name, "bridge") == 0;
}

bool hostnet_has_members(const struct engine_network_live *net)
{
	return net->pub.borrowed || opens_by_links(net);
}

bool sandbox_is_member(const struct net_sandbox *sandbox)
{
	LIST_EACH (ep, &sandbox->eps)
		if (hostnet_has_members((*ep)->net))
			return true;
	return false;
}

bool sandbox_link_local_update(struct net_sandbox *sandbox, const struct container *c)
{
	bool changed = false;

	LIST_EACH (at, &sandbox->eps) {
		struct net_ep *ep = *at;
		bool exempt = !c->link_local_closed && hostnet_is(ep->net, "bridge");

		/* An endpoint that is made again may have gained an IPv6 address. */
		changed |= ep->link_local != exempt || (exempt && !ep->made);
		ep->link_local = exempt;
	}
	return changed;
}

void network_container_link_local_changed(struct engine *engine, const struct container *c)
{
	struct net_sandbox *sandbox = sandbox_find(engine_networks_of(engine), c->id);

	if (sandbox && !sandbox->nets->closing && sandbox_link_local_update(sandbox, c))
		network_members_sync(sandbox->nets, NULL, NULL);
}

static void link_local_add(const struct net_ep *ep, struct net_members *ret)
{
	for (size_t at = 0; at < ARRAY_LEN(ep->ip); at++) {
		struct net_borrower exempt = {.ip = ep->ip[at].ip};

		memcpy(exempt.bridge, ep->net->settings.device, sizeof exempt.bridge);
		if (exempt.ip.family)
			*LIST_ADD(&ret->link_local) = exempt;
	}
}

static void borrower_add(const struct net_ep *ep, struct net_members *ret)
{
	for (size_t at = 0; at < ARRAY_LEN(ep->ip); at++) {
		struct net_borrower borrower = {.ip = ep->ip[at].ip};

		memcpy(borrower.bridge, ep->net->settings.device, sizeof borrower.bridge);
		if (borrower.ip.family)
			*LIST_ADD(&ret->borrowers) = borrower;
	}
}

struct link_walk {
	const struct net_ep *from;
	struct net_members *ret;
};

static void link_open(void *arg, const char *alias, const struct container *to,
		      const struct net_ep *ep)
{
	const struct link_walk *w = arg;
	struct net_port port;

	STRS_EACH (key, &to->config.exposed_ports) {
		if (w->ret->openings.n == LIMIT_LINK_OPENINGS) {
			log_warn("container %.12s cannot reach all ports of %s: links open at most "
				 "%d ports per host; expose fewer, or create a network for the two "
				 "containers",
				 w->from->sandbox->id, alias, LIMIT_LINK_OPENINGS);
			return;
		}
		if (ports_key_read(key, &port, NULL) == 0)
			*LIST_ADD(&w->ret->openings) = (struct net_opening){
				w->from->ip[0].ip, ep->ip[0].ip, port.protocol, port.to_port};
	}
}

static bool has_ports(const struct engine_network_live *net)
{
	for (const struct net_sandbox *sandbox = net->nets->sandboxes; sandbox;
	     sandbox = sandbox->hh.next)
		if (sandbox->ports.n && sandbox_gateway_now(sandbox) &&
		    sandbox_gateway_now(sandbox)->net == net)
			return true;
	return false;
}

/*
 * Adds the borrowed bridges without published ports. This is safe against concurrent starts,
 * because a container reserves its ports before its own sync and publishes them after it.
 */
static void portless_add(const struct networks *nets, struct net_members *ret)
{
	for (const struct engine_network_live *net = nets->nets; net; net = net->hh.next)
		if (net->pub.borrowed && !has_ports(net))
			memcpy(LIST_ADD(&ret->portless)->name, net->settings.device,
			       NET_IFNAME_MAX);
}

void network_members_copy(struct networks *nets, struct net_members *ret)
{
	const struct engine_network_live *bridge = hostnet_by_name(nets, "bridge");
	struct container *c;

	*ret = (struct net_members){0};
	if (bridge)
		memcpy(ret->bridge, bridge->settings.device, sizeof ret->bridge);
	for (const struct net_sandbox *sandbox = nets->sandboxes; sandbox;
	     sandbox = sandbox->hh.next) {
		LIST_EACH (ep, &sandbox->eps) {
			if ((*ep)->net->pub.borrowed)
				borrower_add(*ep, ret);
			if ((*ep)->link_local)
				link_local_add(*ep, ret);
			if (opens_by_links((*ep)->net) &&
			    engine_container_find(nets->engine, sandbox->id, &c, NULL) == 0)
				links_each(nets, c, link_open, &(struct link_walk){*ep, ret});
		}
	}
	portless_add(nets, ret);
	nets->had_members |= ret->borrowers.n || ret->openings.n || ret->link_local.n;
}

struct members_sync {
	struct net_op op;
	struct net_members members;
	bool needed;
};

static void members_fill(struct net_op *op)
{
	struct members_sync *s = container_of(op, struct members_sync, op);

	network_members_copy(op->nets, &s->members);
	s->needed = op->nets->had_members;
}

static void members_run(struct net_op *op)
{
	const struct members_sync *s = container_of(op, struct members_sync, op);

	if (s->needed)
		op->job.status = net_members_set(&op->host, &s->members, &op->job.err);
}

static void members_end(struct net_op *op)
{
	struct members_sync *s = container_of(op, struct members_sync, op);

	if (op->done)
		op->done(op->arg, op->job.status, op->job.status < 0 ? &op->job.err : NULL);
	else if (op->job.status < 0)
		log_warn("networks: %s", err_text(&op->job.err));
	net_members_done(&s->members);
	free(s);
}

void network_members_sync(struct networks *nets, engine_done done, void *arg)
{
	struct members_sync *s = xcalloc(1, sizeof *s);

	s->op = (struct net_op){.fill = members_fill,
				.run = members_run,
				.end = members_end,
				.done = done,
				.arg = arg};
	/*
	 * Serialize all syncs in the queue of the network "host", so that an old set never
	 * overwrites a newer one.
	 */
	s->op.alone = true;
	net_op_start(nets, hostnet_by_name(nets, "host"), &s->op);
}
