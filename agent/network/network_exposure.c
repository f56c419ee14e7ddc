/*
 * Lists the exposed ports of the routing mesh and of containers. See network_exposure.h.
 */
#include "agent/network/network_exposure.h"

#include <inttypes.h>
#include <string.h>

#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/mesh.h"
#include "model/netpolicy/netpolicy.h"
#include "model/wire/exposure.h"
#include "model/wire/publish_on.h"
#include "model/wire/session.h"
#include "net/firewall/bypassed.h"

#define LABEL_SERVICE_NAME "com.docker.swarm.service.name"

const char *network_bypassed(struct engine *engine)
{
	const struct networks *nets = engine_networks_of(engine);

	return net_bypassed_name(nets->warnings.bypassed | nets->maintenance.legacy);
}

static bool frontend_exposes(const struct session_frontend *f, const struct port_config *p,
			     const struct net_ips *uplink)
{
	LIST_EACH (ip, uplink)
		if (publish_on_restricts_to(&f->on, p, ip))
			return true;
	return !publish_on_covers(&f->on, p);
}

static void frontend_add(const struct session_frontend *f, const struct net_ips *uplink,
			 struct exposure *all)
{
	struct strs ports = {0};

	if (!f || f->filtered || !f->names.n)
		return;
	LIST_EACH (p, &f->ports)
		if (frontend_exposes(f, p, uplink))
			*LIST_ADD(&ports) = xasprintf("%" PRIu32 "/%s", p->published,
						      port_protocol_name(p->protocol));
	exposure_add(&all[EXPOSURE_MESH], EXPOSURE_MESH, f->names.v[0], &ports);
	strs_done(&ports);
}

/* Returns whether the user has given an address for each binding of the port. */
static bool address_is_explicit(const struct container *c, const struct net_port *p)
{
	auto_free char *key = xasprintf("%u/%s", p->to_port, net_port_protocol_name(p->protocol));
	auto_free char *bare = xasprintf("%u", p->to_port);
	const struct port_bindings *given = MAP_GET(&c->host.port_bindings, key);

	if (!given && p->protocol == NET_PORT_TCP)
		given = MAP_GET(&c->host.port_bindings, bare);
	if (!given)
		return false;
	LIST_EACH (b, &given->list)
		if (!str_is_set(b->host_ip))
			return false;
	return given->list.n > 0;
}

/*
 * Returns whether `ip` is the uplink's only address of its family. Containers on different
 * addresses of one uplink may share a port number, so they could not be marked as public.
 */
static bool is_whole_uplink(const struct net_ips *uplink, const struct net_ip *ip)
{
	bool found = false;

	LIST_EACH (each, uplink) {
		if (each->family == ip->family && !net_ip_equal(each, ip))
			return false;
		found |= each->family == ip->family;
	}
	return found;
}

static bool container_exposes(const struct net_sandbox *sandbox, const struct container *c,
			      const struct net_port *p)
{
	if (!net_port_is_everywhere(p))
		return is_whole_uplink(&sandbox->nets->maintenance.uplink, &p->host_ip);
	return c->task || !address_is_explicit(c, p);
}

static void sandbox_add(const struct net_sandbox *sandbox, struct exposure *all)
{
	struct strs ports = {0};
	enum exposure_kind kind;
	struct container *c;

	if (!sandbox->ports.n ||
	    engine_container_find(sandbox->nets->engine, sandbox->id, &c, NULL) < 0 ||
	    netpolicy_text(c->policy, NETPOLICY_FROM))
		return;
	LIST_EACH (held, &sandbox->ports) {
		const struct net_port *p = &held->port;
		char *text;

		if (!p->host_port || !container_exposes(sandbox, c, p))
			continue;
		text = xasprintf("%u/%s", p->host_port, net_port_protocol_name(p->protocol));
		/* The two address families of a port are adjacent. */
		if (ports.n && strcmp(ports.v[ports.n - 1], text) == 0)
			free(text);
		else
			*LIST_ADD(&ports) = text;
	}
	kind = c->task ? EXPOSURE_HOST_MODE : EXPOSURE_CONTAINER;
	exposure_add(&all[kind], kind,
		     c->task ? str_or_empty(strmap_get(&c->config.labels, LABEL_SERVICE_NAME))
			     : c->name,
		     &ports);
	strs_done(&ports);
}

void network_exposure_warnings(struct engine *engine, struct strs *ret)
{
	const struct networks *nets = engine_networks_of(engine);
	const char *firewall = network_bypassed(engine);
	struct exposure all[EXPOSURE_KINDS] = {0};

	if (!firewall)
		return;
	for (const struct balanced *s = mesh_network(nets)->balancer->services; s; s = s->hh.next)
		frontend_add(s->frontend, &nets->maintenance.uplink, all);
	for (const struct net_sandbox *s = nets->sandboxes; s; s = s->hh.next)
		sandbox_add(s, all);
	for (enum exposure_kind kind = 0; kind < EXPOSURE_KINDS; kind++) {
		if (all[kind].text)
			*LIST_ADD(ret) = exposure_warning(&all[kind], kind, firewall);
		free(all[kind].text);
	}
}
