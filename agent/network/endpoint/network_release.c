/*
 * Removes a container's endpoints and stops forwarding its ports.
 *
 * Removing a device is slow, because the kernel waits until no CPU can be using it. So the exit of
 * a container does not wait for it; only a restart of that container and the removal of its
 * networks do. The addresses stay reserved until the devices are gone. See container.h and
 * endpoint.h.
 */
#include <string.h>

#include "agent/engine/engine_usage.h"
#include "agent/network/endpoint/container.h"
#include "agent/network/endpoint/endpoint.h"
#include "agent/network/endpoint/network_registrations.h"
#include "agent/network/endpoint/network_stopped.h"
#include "agent/network/endpoint/network_members.h"
#include "agent/network/endpoint/network_ports.h"
#include "agent/network/local/local.h"
#include "agent/network/state/flow_cleanup.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/log.h"

struct release {
	struct net_op op; /* stops forwarding `ports` */
	struct net_ports ports;
	LIST_OF(struct net_published) held; /* freed once `ports` are no longer forwarded */
	struct net_sandbox *sandbox;
	engine_done done; /* NULL if the container has exited; the sandbox is then freed */
	void *arg;
	unsigned pending; /* unfinished parts */
};

/* The removal of one endpoint, with copies of its inputs for the thread pool. */
struct release_part {
	struct net_op op;
	struct release *release;
	struct net_ep *ep;
	struct flow_cleanup_request flows;
	struct segment_copy network;
	struct net_binding binding;
	char id[ID_HOST_LEN + 1];
};

static void container_release_run(struct net_op *op)
{
	struct release_part *p = container_of(op, struct release_part, op);

	op->job.status = net_endpoint_remove(&op->host, &p->network.segment, p->id, &op->job.err);
	if (op->job.status == 0)
		op->job.status = net_binding_remove(&op->host, p->network.segment.bridge,
						    &p->binding, &op->job.err);
}

static void container_release_done(struct release *r)
{
	struct networks *nets = r->sandbox->nets;
	struct prepare *waiters = TAKE_PTR(nets->waiters);

	nets->leaving--;
	if (r->done)
		r->done(r->arg, 0, NULL);
	else
		sandbox_free(r->sandbox);
	free(r);
	sandbox_prepare_retry(waiters);
}

static void release_part_done(struct release *r)
{
	if (--r->pending == 0)
		container_release_done(r);
}

static void ports_remove_run(struct net_op *op)
{
	struct release *r = container_of(op, struct release, op);

	op->job.status = net_ports_remove(&op->host, r->ports.v, r->ports.n, &op->job.err);
}

static void ports_remove_end(struct net_op *op)
{
	struct release *r = container_of(op, struct release, op);

	if (r->sandbox->leaving)
		sandbox_ports_drop(r->sandbox);
	LIST_EACH (p, &r->held)
		published_port_release(r->sandbox, p);
	free(r->held.v);
	if (op->job.status < 0) {
		log_warn("networks: %s; rebuilding the firewall rules", err_text(&op->job.err));
		/* The port would otherwise lead to the next container that gets the address. */
		op->nets->hooks->rules_renew(op->nets);
	}
	free(r->ports.v);
	release_part_done(r);
}

static void release_address(struct release_part *p)
{
	struct engine_network_live *net = p->ep->net;
	struct release *r = p->release;

	net->leaving--;
	if (hostnet_has_members(net))
		network_members_sync(net->nets, NULL, NULL);
	ep_release(p->ep);
	network_removal_resume(net);
	free(p);
	release_part_done(r);
}

static void release_exemption_removed(void *arg, int status, const struct err *e)
{
	struct release_part *p = arg;
	struct networks *nets = p->ep->net->nets;

	if (status < 0) {
		log_warn("networks: %s; rebuilding the firewall rules", err_text(e));
		nets->hooks->rules_renew(nets);
	}
	release_address(p);
}

/* The next owner of the address must not inherit an exemption from the link-local filter. */
static void release_finish(struct flow_cleanup_request *flows)
{
	struct release_part *p = container_of(flows, struct release_part, flows);

	if (p->ep->link_local)
		network_members_sync(p->ep->net->nets, release_exemption_removed, p);
	else
		release_address(p);
}

static void release_end(struct net_op *op)
{
	struct release_part *p = container_of(op, struct release_part, op);

	if (op->job.status < 0)
		log_warn("networks: %s", err_text(&op->job.err));
	if (op->job.status == 0 && p->network.segment.bridge && !p->network.segment.lan.kind)
		flow_cleanup_add(op->nets, &p->flows, p->release->done || op->net->removal);
	else
		release_finish(&p->flows);
}

static void release_part_start(struct release *r, struct net_ep *ep)
{
	struct release_part *p = xcalloc(1, sizeof *p);

	p->release = r;
	p->ep = ep;
	p->binding = ep_binding(ep, NULL);
	memcpy(p->flows.ips, ep->ip, sizeof p->flows.ips);
	p->flows.done = release_finish;
	memcpy(p->id, ep->id, sizeof p->id);
	hostnet_segment(ep->net, &p->network);
	p->op.run = container_release_run;
	p->op.end = release_end;
	ep->net->leaving++;
	sandbox_peers_changed(r->sandbox);
	if (!ep->hidden && !r->sandbox->silent && (ep->announced || r->sandbox->leaving))
		network_event_emit(ep->net, "disconnect", r->sandbox->id);
	net_op_start(r->sandbox->nets, ep->net, &p->op);
}

/* Takes over `ports`. Either that or `eps` may be empty, but not both. */
static struct release *release_start(struct net_sandbox *sandbox, struct net_ports ports,
				     const struct net_eps *eps, engine_done done, void *arg)
{
	struct release *r = xcalloc(1, sizeof *r);

	*r = (struct release){.op = {.run = ports_remove_run, .end = ports_remove_end},
			      .ports = ports,
			      .sandbox = sandbox,
			      .done = done,
			      .arg = arg,
			      .pending = (unsigned)eps->n + (ports.n ? 1 : 0)};
	sandbox->nets->leaving++;
	if (ports.n)
		net_op_start(sandbox->nets, NULL, &r->op);
	LIST_EACH (ep, eps)
		release_part_start(r, *ep);
	return r;
}

void sandbox_unpublish(struct net_sandbox *sandbox, engine_done done, void *arg)
{
	struct net_ports ports = {0};

	sandbox_ports_list(sandbox, false, &ports);
	if (ports.n)
		release_start(sandbox, ports, &(struct net_eps){0}, done, arg);
	else
		network_reply(sandbox->nets, done, arg, 0, NULL);
}

void sandbox_remove(struct net_sandbox *sandbox, const struct net_eps *gone, engine_done done,
		    void *arg)
{
	struct net_ports ports = {0};

	sandbox_ports_attached(sandbox, gone->v, gone->n, &ports);
	release_start(sandbox, ports, gone, done, arg);
}

void sandbox_abandon(struct net_sandbox *sandbox)
{
	struct net_ports ports = {0};

	if (sandbox->dns)
		dns_sandbox_close(TAKE_PTR(sandbox->dns));
	sandbox_names_remove(sandbox);
	fd_close_at(&sandbox->netns);
	if (!sandbox->eps.n) {
		sandbox_free(sandbox);
		return;
	}
	sandbox->leaving = true;
	sandbox_ports_list(sandbox, false, &ports);
	release_start(sandbox, ports, &(struct net_eps){sandbox->eps.v, sandbox->eps.n}, NULL,
		      NULL);
	sandbox->eps.n = 0; /* each is now owned by its release_part */
}

void network_container_free_ports(struct engine *engine, const struct container *c,
				  engine_done done, void *arg)
{
	struct networks *nets = engine_networks_of(engine);
	struct net_sandbox *sandbox = sandbox_find(nets, c->id);
	struct net_ports ports = {0};
	struct release *r;

	if (sandbox)
		sandbox_ports_list(sandbox, false, &ports);
	if (!ports.n) {
		if (sandbox && !sandbox->leaving)
			sandbox_ports_drop(sandbox);
		network_reply(nets, done, arg, 0, NULL);
		return;
	}
	r = release_start(sandbox, ports, &(struct net_eps){0}, done, arg);
	/* Take them from the sandbox now, so that no repair restores their rules. */
	r->held.v = TAKE_PTR(sandbox->ports.v);
	r->held.n = sandbox->ports.n;
	sandbox->ports.n = 0;
}

void network_container_release(struct engine *engine, struct container *c, engine_done done,
			       void *arg)
{
	struct networks *nets = engine_networks_of(engine);
	bool registered = registrations_return(nets, c, true);

	engine_action_time(engine, ACTION_NETWORK_RELEASE, &done, &arg);
	network_container_idle(engine, c);
	if (registered) /* the user may remove the network or reuse the address next */
		registrations_await(nets, done, arg);
	else
		network_reply(nets, done, arg, 0, NULL);
}

void network_stopped_release(struct engine *engine, const struct container *c)
{
	struct net_sandbox *sandbox = sandbox_find(engine_networks_of(engine), c->id);

	if (sandbox && !sandbox->leaving)
		sandbox_abandon(sandbox);
	(void)registrations_return(engine_networks_of(engine), c, true);
}

void network_stopped_clear(struct container *c)
{
	sandbox_show(NULL, c);
}

void network_container_idle(struct engine *engine, struct container *c)
{
	network_stopped_release(engine, c);
	network_stopped_clear(c);
}

void network_container_withdraw_names(struct engine *engine, const struct container *c)
{
	struct net_sandbox *sandbox = sandbox_find(engine_networks_of(engine), c->id);

	if (sandbox)
		sandbox_names_remove(sandbox);
	registrations_withdraw_names(engine_networks_of(engine), c);
}
