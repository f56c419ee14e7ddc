/*
 * Counts the connections to each backend, and deletes flows whose backend is gone.
 */
#include <string.h>

#include "base/hash.h"
#include "net/balance/balance.h"
#include "net/bridge/conntrack.h"
#include "net/balance/mesh.h"
#include "net/kernel/netns.h"
#include "net/kernel/policy.h"

/*
 * What a client connects to: a virtual IP, or a port on any address of a family. As a hash key, it
 * must have no padding.
 */
struct service_port_key {
	struct net_ip ip;
	uint8_t protocol;
	uint16_t port;
};

struct service_port {
	struct service_port_key key;
	const struct net_service *open; /* NULL: another process uses the port */
	size_t first, n;                /* the service's range in `loads`, sorted by address */
	UT_hash_handle hh;
};

struct survey {
	struct service_port *service_ports;
	struct net_loads *loads;
	struct local_prefixes own;
};

static int load_order(const void *a, const void *b)
{
	return net_ip_compare(&((const struct net_load *)a)->ip, &((const struct net_load *)b)->ip);
}

static struct service_port *service_port_find(const struct survey *y,
					      const struct service_port_key *key)
{
	struct service_port *d;

	/* NOLINTNEXTLINE(clang-analyzer-core.*): numbers are hashed byte by byte */
	HASH_FIND(hh, y->service_ports, key, sizeof *key, d);
	return d;
}

/* If two services have the same key, the first one wins. */
static void service_port_add(struct survey *y, const struct service_port_key *key, size_t first,
			     const struct net_service *open)
{
	struct service_port *d;

	if (service_port_find(y, key))
		return;
	d = xcalloc(1, sizeof *d);
	d->key = *key;
	d->open = open;
	d->first = first;
	d->n = y->loads->n - first;
	HASH_ADD(hh, y->service_ports, key, sizeof d->key, d);
}

static void service_add(struct survey *y, const struct net_service *s)
{
	size_t first = y->loads->n;

	LIST_EACH (end, &s->tasks)
		*LIST_ADD(y->loads) = (struct net_load){s->number, end->ip, 0};
	LIST_EACH (end, &s->nodes)
		*LIST_ADD(y->loads) = (struct net_load){s->number, end->ip, 0};
	if (y->loads->n > first)
		qsort(y->loads->v + first, y->loads->n - first, sizeof *y->loads->v, load_order);
	if (s->vip.family)
		service_port_add(y, &(struct service_port_key){.ip = s->vip}, first, s);
	LIST_EACH (p, &s->ports)
		service_port_add(y,
				 &(struct service_port_key){
					 {.family = s->family}, p->protocol, p->published},
				 first, p->closed ? NULL : s);
}

/* Returns whether the port is ours at `ip`, as opposed to another host's or another process's. */
static bool service_port_is_at(const struct survey *y, const struct service_port *d,
			       const struct net_ip *ip)
{
	const struct net_service_port port = {.protocol = d->key.protocol,
					      .published = d->key.port};

	if (d->open && net_service_port_at(d->open, &port, ip) && local_prefixes_have(&y->own, ip))
		return true;
	return net_mesh_is_pair(ip);
}

static const struct service_port *service_port_of(const struct survey *y, const struct flow *f)
{
	const struct service_port *d =
		service_port_find(y, &(struct service_port_key){.ip = f->original_dst});

	if (d)
		return d;
	d = service_port_find(y, &(struct service_port_key){
					 {.family = f->original_dst.family}, f->protocol, f->port});
	return d && service_port_is_at(y, d, &f->original_dst) ? d : NULL;
}

static bool flow_survey(void *arg, const struct flow *f)
{
	const struct survey *y = arg;
	const struct service_port *d = service_port_of(y, f);
	struct net_load end = {.ip = f->end}, *load = NULL;

	if (!d)
		return false;
	if (d->n)
		load = bsearch(&end, y->loads->v + d->first, d->n, sizeof end, load_order);
	if (load)
		load->connections += !f->ended;
	return !load && flow_is_movable(f);
}

/* A virtual IP takes all protocols. */
static bool takes_udp(const struct net_service *s)
{
	LIST_EACH (p, &s->ports)
		if (p->protocol == NET_PORT_UDP)
			return true;
	return s->vip.family;
}

int net_balance_survey(int netns_fd, const struct net_services *services, bool count,
		       struct net_loads *ret, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct survey y = {.loads = ret};
	struct service_port *d, *next;
	bool udp[2] = {false, false};
	int rc = netns_enter(&visit, netns_fd, e);

	if (rc == 0)
		rc = local_prefixes_list(&y.own, e);
	LIST_EACH (s, services) {
		service_add(&y, *s);
		udp[(*s)->family == AF_INET6] |= takes_udp(*s);
	}
	if (rc == 0)
		rc = count ? conntrack_each(flow_survey, &y, e)
			   : conntrack_each_movable(udp, flow_survey, &y, e);
	d = y.service_ports;
	HASH_CLEAR(hh, y.service_ports);
	for (; d; d = next) {
		next = d->hh.next;
		free(d);
	}
	free(y.own.v);
	return rc;
}
