/*
 * Reserves the host ports of the routing mesh. See mesh_ports.h.
 */
#include "agent/network/overlay/mesh_ports.h"

#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/limits/balancer.h"
#include "net/kernel/probe.h"

/* A hash key, so it must not contain padding. */
struct mesh_port_key {
	struct net_ip ip;
	uint8_t protocol;
	uint16_t port;
};

struct mesh_port {
	struct mesh_port_key key;
	uint32_t service;
	struct net_service_port *wanted; /* set during a change that includes it */
	bool taken;
	int fd;    /* -1 beyond the socket limit, where the port is only checked to be free */
	char *why; /* set if another program holds the port */
	UT_hash_handle hh;
};

void mesh_refusals_done(struct mesh_refusals *r)
{
	LIST_EACH (each, r)
		free(each->why);
	free(r->v);
	*r = (struct mesh_refusals){0};
}

char *mesh_refusal_text(const struct net_port *port, const char *reason)
{
	return xasprintf("port %u/%s is unavailable on this node: %s", port->host_port,
			 net_port_protocol_name(port->protocol), reason);
}

static void mesh_port_free(struct mesh_port **ports, struct mesh_port *p)
{
	HASH_DEL(*ports, p);
	fd_close_at(&p->fd);
	free(p->why);
	free(p);
}

void mesh_ports_free(struct mesh_port **ports)
{
	struct mesh_port *p, *next;

	HASH_ITER (hh, *ports, p, next)
		mesh_port_free(ports, p);
}

static void want_at(struct mesh_port **ports, struct net_service *s, const struct net_ip *ip)
{
	LIST_EACH (wanted, &s->ports) {
		const struct mesh_port_key key = {*ip, wanted->protocol, wanted->published};
		struct mesh_port *p;

		HASH_FIND(hh, *ports, &key, sizeof key, p);
		if (!p) {
			p = xcalloc(1, sizeof *p);
			p->key = key;
			p->fd = -1;
			HASH_ADD(hh, *ports, key, sizeof p->key, p);
		}
		p->service = s->number;
		p->wanted = wanted;
	}
}

static void want_all(struct mesh_port **ports, struct net_service *s, const struct net_ips *own)
{
	LIST_EACH (on, &s->on) {
		if (on->len == 0) {
			want_at(ports, s, &on->ip);
			continue;
		}
		LIST_EACH (ip, own)
			if (net_prefix_contains(on, ip))
				want_at(ports, s, ip);
	}
}

static bool is_changed(const struct net_change *c, uint32_t service)
{
	LIST_EACH (s, &c->was)
		if ((*s)->number == service)
			return true;
	return c->whole;
}

/* Limits the number of sockets, to leave descriptors for containers and clients. */
static size_t sockets_most(void)
{
	return MIN_OF((size_t)LIMIT_MESH_SOCKETS, (size_t)sysconf(_SC_OPEN_MAX) / 4);
}

static struct net_port port_of_key(const struct mesh_port_key *key)
{
	struct net_port port = {
		.protocol = key->protocol, .host_ip = key->ip, .host_port = key->port};

	if (net_ip_equal(&port.host_ip, &(struct net_ip){.family = AF_INET}))
		port.host_ip.family = 0;
	return port;
}

/* Only EADDRINUSE closes the port. Other errors do not show that anyone else holds it. */
static void mesh_port_take(struct mesh_port *p, const struct net_host *h, size_t *sockets)
{
	struct net_port port = port_of_key(&p->key);
	struct err e = ERR_INIT;

	p->taken = net_port_hold(h, &port, &p->fd, &e) != -EADDRINUSE;
	if (p->fd >= 0 && ++*sockets > sockets_most())
		fd_close_at(&p->fd);
	if (p->taken) {
		free(TAKE_PTR(p->why));
		return;
	}
	p->wanted->closed = true;
	if (p->why)
		return;
	net_port_name_user(h, &port, &e);
	p->why = mesh_refusal_text(&port, err_text(&e));
}

int mesh_ports_change(struct mesh_port **ports, const struct net_host *h,
		      const struct net_change *c, struct mesh_refusals *ret, struct err *e)
{
	struct net_ips own = {0};
	struct mesh_port *p, *next;
	size_t sockets = 0;
	int rc = net_addresses(h->netns_fd, &own, e);

	if (rc < 0)
		return rc;
	LIST_EACH (s, &c->is)
		want_all(ports, *s, &own);
	free(own.v);
	/* Release first, because a wildcard binding conflicts with the same port on one address. */
	HASH_ITER (hh, *ports, p, next) {
		if (!p->wanted && is_changed(c, p->service))
			mesh_port_free(ports, p);
		else
			sockets += p->fd >= 0;
	}
	HASH_ITER (hh, *ports, p, next) {
		if (p->wanted && !p->taken)
			mesh_port_take(p, h, &sockets);
		if (p->why)
			*LIST_ADD(ret) = (struct mesh_refusal){p->service, xstrdup(p->why),
							       port_of_key(&p->key)};
		p->wanted = NULL;
	}
	return 0;
}
