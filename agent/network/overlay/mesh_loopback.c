/*
 * The routing mesh's ports on ::1. See mesh_loopback.h.
 *
 * A relay's owner is a net_service, which each change of the service replaces.
 */
#include "agent/network/overlay/mesh_loopback.h"

#include "agent/network/state/implicit_relay.h"
#include "base/limits/network/ports.h"

static bool loopback_target(void *arg, const char *arrival, struct net_relay6to4_target *ret)
{
	*ret = (struct net_relay6to4_target){.ip = NET_PORT_LOOPBACK4};
	return true;
}

static const struct implicit_relay_class loopback_class = {.find = loopback_target};

static struct net_port loopback_port(const struct net_service_port *p, struct net_ip ip)
{
	return (struct net_port){.protocol = p->protocol,
				 .host_ip = ip,
				 .host_port = p->published,
				 .to_port = p->published};
}

void mesh_loopback_choose(struct net_service *four, const struct net_service *six)
{
	LIST_EACH (p, &four->ports)
		p->loopback6 = p - four->ports.v < LIMIT_LOOPBACK_RELAYS &&
			       net_service_port_at(four, p, &NET_PORT_LOOPBACK4) &&
			       net_service_port_at(six, p, &NET_PORT_LOOPBACK6);
}

static void service_yield(struct networks *nets, const struct net_service *s)
{
	LIST_EACH (on, &s->on)
		LIST_EACH (p, &s->ports) {
			const struct net_port port = loopback_port(p, on->ip);

			if (net_service_port_is_on(s, p, on))
				implicit_relay_yield(nets, &port);
		}
}

void mesh_loopback_begin(struct networks *nets, const struct net_change *c)
{
	LIST_EACH (s, &c->is)
		if ((*s)->family == AF_INET6)
			service_yield(nets, *s);
}

void mesh_loopback_end(struct networks *nets, const struct net_change *c)
{
	LIST_EACH (s, &c->is)
		LIST_EACH (p, &(*s)->ports) {
			const struct net_port port = loopback_port(p, NET_PORT_LOOPBACK6);

			if (p->loopback6 && !p->closed)
				(void)implicit_relay_open(nets, &port, &loopback_class, *s, NULL);
		}
	LIST_EACH (s, &c->was)
		LIST_EACH (p, &(*s)->ports) {
			const struct net_port port = loopback_port(p, NET_PORT_LOOPBACK6);

			implicit_relay_close(nets, &port, *s);
		}
}

void mesh_loopback_close(struct networks *nets)
{
	implicit_relays_close(nets, &loopback_class);
}
