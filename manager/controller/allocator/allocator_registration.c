/*
 * Allocating addresses for registrations, which attach standalone containers to overlays.
 *
 * A registration gets the requested addresses, or the next free ones. A user is waiting for the
 * result, so a request that cannot be satisfied now fails instead of waiting. Registrations are
 * deleted together with their node.
 */
#include <sys/socket.h>

#include "manager/controller/allocator/allocator.h"

static bool registration_waits(const struct registration *l)
{
	return l->status == 0 && !l->addresses.n;
}

static void registration_hold(struct controller_allocator *c, const struct registration *l,
			      bool hold)
{
	for (size_t i = 0; l && i < l->addresses.n; i++)
		alloc_network_hold(c, l->network, l->addresses.v[i], hold);
}

void alloc_registration_event(struct controller *controller, const struct store *s,
			      const struct registration *old, const struct registration *cur)
{
	struct controller_allocator *c =
		container_of(controller, struct controller_allocator, controller);

	registration_hold(c, old, false);
	registration_hold(c, cur, true);
	if (!cur)
		c->freed = true;
	else if (registration_waits(cur) || !store_node(s, cur->node))
		(void)idset_add(&c->registrations, cur->o.id);
}

void alloc_registration_node_event(struct controller *controller, const struct store *s,
				   const struct node *old, const struct node *cur)
{
	struct controller_allocator *c =
		container_of(controller, struct controller_allocator, controller);
	const struct registration *l;
	struct store_walk w;

	if (cur)
		return;
	for (store_walk_node_registrations(&w, s, old->o.id); (l = store_walk_next(&w));)
		(void)idset_add(&c->registrations, l->o.id);
}

static int registration_fixed_take(struct controller_allocator *c, const struct alloc_network *n,
				   const char *name, struct net_prefix *p, struct err *e)
{
	char text[NET_IP_TEXT];

	(void)net_ip_format(&p->ip, text);
	for (size_t i = 0; i < n->n_pools; i++) {
		const struct net_prefix *subnet = addr_pool_subnet(n->pools[i]);

		if (!net_prefix_contains(subnet, &p->ip))
			continue;
		p->len = subnet->len;
		if (!alloc_address_fixed(c, n->pools[i], &p->ip))
			return err_set(e, -EADDRINUSE, "Address already in use: %s in network %s",
				       text, name);
		return 0;
	}
	return err_set(e, -EINVAL, "no configured subnet of network %s contains IP address %s",
		       name, text);
}

static int registration_fill(struct controller_allocator *c, const struct store *s,
			     struct registration *l, struct err *e)
{
	struct alloc_network *n = alloc_network_find(c, l->network);
	const struct network *net = store_network(s, l->network);
	bool has[2] = {false, false};

	if (!n || !net)
		return alloc_network_missing(c, s, l->network, e);
	if (!n->n_pools)
		return err_set(e, -ENOSYS,
			       "standalone containers can only attach to overlay networks of the "
			       "swarm, and %s is not one",
			       net->spec.name);
	STRS_EACH (requested, &l->request.addresses) {
		char text[NET_PREFIX_TEXT];
		struct net_prefix p = {0};

		if (net_ip_parse(requested, &p.ip) < 0 || has[p.ip.family == AF_INET6])
			return err_set(e, -EINVAL, "invalid address \"%.60s\"", requested);
		has[p.ip.family == AF_INET6] = true;
		if (registration_fixed_take(c, n, net->spec.name, &p, e) < 0)
			return e->code;
		strs_add(&l->addresses, net_prefix_format(&p, text));
	}
	return alloc_addresses(c, n, net->spec.name, &l->addresses, e);
}

bool alloc_registration_step(struct controller_allocator *c, struct controller_step *step,
			     const char *id)
{
	const struct registration *old =
		(const struct registration *)store_get(step->store, KIND_REGISTRATION, id);
	size_t marks = c->n_marks;
	struct err e = ERR_INIT;
	struct registration *l;

	if (old && !store_node(step->store, old->node)) {
		changes_delete(step->out, &old->o);
		return false;
	}
	if (!old || !registration_waits(old))
		return false;
	l = object_clone(&old->o);
	l->status = registration_fill(c, step->store, l, &e);
	if (l->status == -EAGAIN) {
		object_free(&l->o);
		return true;
	}
	if (l->status < 0) {
		alloc_unmark(c, marks);
		strs_done(&l->addresses);
		str_set(&l->network, NULL);
		l->message = xstrdup(e.msg);
	}
	changes_update(step->out, &old->o, &l->o, step->now_ns);
	return false;
}
