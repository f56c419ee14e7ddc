/*
 * Allocating networks: a VXLAN ID, and a subnet for each pool that does not specify one.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "manager/controller/allocator.h"
#include "model/swarm/default_pools.h"

struct alloc_network *alloc_network_find(const struct controller_allocator *c, const char *id)
{
	struct alloc_network *n;

	HASH_FIND(hh, c->networks, id, strlen(id), n);
	return n;
}

static bool alloc_network_is_overlay(const struct network *n)
{
	return !str_is_set(n->spec.driver) || strcmp(n->spec.driver, "overlay") == 0;
}

void alloc_network_free(struct controller_allocator *c, struct alloc_network *n)
{
	HASH_DEL(c->networks, n);
	for (size_t i = 0; i < n->n_pools; i++)
		addr_pool_free(n->pools[i]);
	free(n->pools);
	free(n->movable);
	free(n->id);
	free(n);
}

void alloc_network_turn(struct controller_allocator *c, const struct network *net)
{
	struct net_prefix subnet;

	LIST_EACH (config, &net->ipam.config)
		if (!net->spec.ingress && net_prefix_parse(config->subnet, &subnet) == 0)
			c->last_subnet[subnet.ip.family == AF_INET6] = subnet;
}

/* Takes the pool for this subnet out of `pools`. Returns NULL if there is none. */
static struct addr_pool *pool_take_over(struct addr_pool **pools, size_t n,
					const struct ipam_pool *config)
{
	struct net_prefix subnet;

	for (size_t i = 0; i < n && net_prefix_parse(config->subnet, &subnet) == 0; i++)
		if (pools[i] && addr_pool_subnet(pools[i])->len == subnet.len &&
		    net_prefix_overlap(addr_pool_subnet(pools[i]), &subnet))
			return TAKE_PTR(pools[i]);
	return NULL;
}

/* Gives `n` one pool for each subnet of `net`, and keeps those that it already has. */
static void pools_renew(struct alloc_network *n, const struct network *net)
{
	auto_free struct addr_pool **had = n->pools;
	size_t n_had = n->n_pools;

	n->pools = xcalloc(net->ipam.config.n + 1, sizeof(struct addr_pool *));
	n->movable = xreallocarray(n->movable, net->ipam.config.n + 1, sizeof *n->movable);
	n->n_pools = 0;
	LIST_EACH (config, &net->ipam.config) {
		struct addr_pool *pool = pool_take_over(had, n_had, config);

		if (!pool && addr_pool_of(&pool, config, NULL, NULL) < 0)
			continue;
		n->movable[n->n_pools] = network_subnet_is_movable(net, config);
		n->pools[n->n_pools++] = pool;
	}
	for (size_t i = 0; i < n_had; i++)
		addr_pool_free(had[i]);
}

/* Starts tracking a network that is allocated in the store, or needs no allocation. */
static void alloc_network_add(struct controller_allocator *c, const struct network *net)
{
	struct alloc_network *n = xcalloc(1, sizeof *n);

	n->id = xstrdup(net->o.id);
	n->vni = net->vni;
	n->removed = net->pending_delete;
	if (net->vni) {
		pools_renew(n, net);
		alloc_number_take(&c->vnis, net->vni, net->o.id);
		c->next_vni = net->vni + 1;
		alloc_network_turn(c, net);
	}
	HASH_ADD_KEYPTR(hh, c->networks, n->id, strlen(n->id), n);
}

static void network_remove(struct controller_allocator *c, const struct network *net)
{
	struct alloc_network *n = alloc_network_find(c, net->o.id);

	if (n && n->vni)
		alloc_number_drop(&c->vnis, n->vni, net->o.id);
	if (n)
		alloc_network_free(c, n);
	alloc_unblock(c, net->o.id);
}

/* Marks blocked networks and services dirty, since they may be allocatable now. */
static void blocked_retry(struct controller_allocator *c)
{
	for (struct alloc_blocked *b = c->blocked; b; b = b->hh.next) {
		(void)idset_add(&c->dirty_networks, b->id);
		(void)idset_add(&c->dirty_services, b->id);
	}
}

void alloc_network_event(struct controller *controller, const struct store *s,
			 const struct network *old, const struct network *cur)
{
	struct controller_allocator *c =
		container_of(controller, struct controller_allocator, controller);
	struct alloc_network *n = cur ? alloc_network_find(c, cur->o.id) : NULL;

	c->freed = true;
	blocked_retry(c);
	if (!cur)
		network_remove(c, old);
	else if (n)
		n->removed = cur->pending_delete;
	else if (cur->vni || !alloc_network_is_overlay(cur))
		alloc_network_add(c, cur);
	else
		(void)idset_add(&c->dirty_networks, cur->o.id);
	if (n && cur->spec.ingress)
		pools_renew(n, cur);
	alloc_ingress_network_event(c, s, old, cur);
}

int alloc_network_missing(const struct controller_allocator *c, const struct store *s,
			  const char *id, struct err *e)
{
	const char *why = alloc_why(c, id);

	if (why)
		return err_set(e, -ENOSPC, "%s", why);
	if (store_network(s, id) && idset_has(&c->dirty_networks, id))
		return err_set(e, -EAGAIN, "network %s is being allocated", id);
	return err_set(e, -ENOENT, "network %s was removed", id);
}

void alloc_network_hold(struct controller_allocator *c, const char *network, const char *address,
			bool hold)
{
	struct alloc_network *n = network ? alloc_network_find(c, network) : NULL;
	struct net_prefix p;

	if (!n || !address || net_prefix_parse(address, &p) < 0)
		return;
	for (size_t i = 0; i < n->n_pools; i++) {
		if (!net_prefix_contains(addr_pool_subnet(n->pools[i]), &p.ip))
			continue;
		if (hold)
			(void)addr_pool_take(n->pools[i], &p.ip);
		else
			(void)addr_pool_drop(n->pools[i], &p.ip);
	}
}

/* ---- Subnets ---- */

struct alloc_subnets {
	struct net_prefix *v;
	size_t n;
};

static void alloc_subnets_done(struct alloc_subnets *list)
{
	free(list->v);
}

#define auto_subnets CLEANUP(alloc_subnets_done) struct alloc_subnets

/* Appends every subnet in use that is not movable, including those allocated in this step. */
static void alloc_subnets_taken(const struct controller_allocator *c, struct alloc_subnets *list)
{
	for (const struct alloc_network *net = c->networks; net; net = net->hh.next)
		for (size_t i = 0; i < net->n_pools && !net->removed; i++)
			if (!net->movable[i])
				*LIST_ADD(list) = *addr_pool_subnet(net->pools[i]);
	for (size_t i = 0; i < c->n_new_subnets; i++)
		*LIST_ADD(list) = c->new_subnets[i];
}

static void alloc_subnets_of_network(const struct network *net, struct alloc_subnets *list)
{
	struct net_prefix subnet;

	for (size_t i = 0; net && i < net->ipam.config.n; i++)
		if (net_prefix_parse(net->ipam.config.v[i].subnet, &subnet) == 0)
			*LIST_ADD(list) = subnet;
}

bool alloc_subnet_is_taken(const struct controller_allocator *c, const struct net_prefix *subnet)
{
	auto_subnets taken = {0};

	alloc_subnets_taken(c, &taken);
	LIST_EACH (other, &taken)
		if (net_prefix_overlap(other, subnet))
			return true;
	return false;
}

/* Appends the nodes' addresses. Containers cannot reach a host inside their own subnet. */
static void alloc_subnets_of_nodes(const struct store *s, struct alloc_subnets *list)
{
	const struct node *n;
	struct store_walk w;
	struct net_ip ip;

	store_walk_kind(&w, s, KIND_NODE);
	while ((n = store_walk_next(&w))) {
		const char *addresses[] = {n->status.addr, n->data_addr};

		for (size_t i = 0; i < ARRAY_LEN(addresses); i++)
			if (net_ip_parse(addresses[i], &ip) == 0)
				*LIST_ADD(list) = (struct net_prefix){
					ip, (uint8_t)(8 * net_ip_size(ip.family))};
	}
}

/* Returns the most recently allocated subnet of a family, or NULL. */
static const struct net_prefix *alloc_subnet_last(const struct controller_allocator *c,
						  uint8_t family)
{
	const struct net_prefix *last = &c->last_subnet[family == AF_INET6];

	for (size_t i = 0; i < c->n_new_subnets; i++)
		if (c->new_subnets[i].ip.family == family)
			last = &c->new_subnets[i];
	return last->ip.family ? last : NULL;
}

/*
 * Chooses a free subnet from the default pools. The first subnet, the movable subnets of the
 * ingress network, and subnets that contain a node's address are used only as a last resort.
 */
static int alloc_network_subnet_choose(const struct controller_allocator *c, const struct store *s,
				       bool ingress, uint8_t family, struct net_prefix *ret,
				       struct err *e)
{
	const struct net_prefix *after = ingress ? NULL : alloc_subnet_last(c, family);
	auto_subnets shunned = {0}, taken = {0};
	struct default_pools pools;

	default_pools_of(store_cluster(s), family, &pools);
	alloc_subnets_taken(c, &shunned);
	alloc_subnets_of_nodes(s, &shunned);
	alloc_subnets_of_network(store_network(s, str_or_empty(c->ingress)), &shunned);
	if (!ingress)
		*LIST_ADD(&shunned) = (struct net_prefix){pools.v[0].ip, pools.len};
	if (subnet_next(pools.v, pools.n, pools.len, shunned.v, shunned.n, after, ret))
		return 0;
	alloc_subnets_taken(c, &taken);
	if (subnet_next(pools.v, pools.n, pools.len, taken.v, taken.n, after, ret))
		return 0;
	return err_set(e, -ENOSPC,
		       "no free /%u subnet is left in the swarm's address pools: remove unused "
		       "networks, or specify a subnet for this one",
		       pools.len);
}

static int gateway_fill(struct ipam_pool *config, struct err *e)
{
	char text[NET_PREFIX_TEXT];
	struct net_prefix gateway;
	struct addr_pool *pool;
	int rc = addr_pool_of(&pool, config, &gateway, e);

	if (rc < 0)
		return rc;
	addr_pool_free(pool);
	str_set(&config->gateway, net_ip_format(&gateway.ip, text));
	return 0;
}

/* Each subnet is twice as large as the one before if possible, so that the list stays short. */
bool alloc_network_grow(const struct controller_allocator *c, const struct store *s,
			struct network *net)
{
	auto_subnets shunned = {0};
	struct default_pools pools;
	char text[NET_PREFIX_TEXT];
	struct net_prefix subnet;
	struct ipam_pool *config;
	size_t len;

	default_pools_of(store_cluster(s), AF_INET, &pools);
	alloc_subnets_taken(c, &shunned);
	alloc_subnets_of_nodes(s, &shunned);
	alloc_subnets_of_network(net, &shunned);
	len = pools.len - MIN_OF(net->ipam.config.n, (size_t)pools.len);
	while (!subnet_next(pools.v, pools.n, (uint8_t)len, shunned.v, shunned.n, NULL, &subnet))
		if (++len > pools.len)
			return false;
	config = LIST_ADD(&net->ipam.config);
	config->subnet = xstrdup(net_prefix_format(&subnet, text));
	(void)gateway_fill(config, NULL);
	return true;
}

static int alloc_network_subnet_check(const struct controller_allocator *c,
				      const struct ipam_pool *config, struct net_prefix *ret,
				      struct err *e)
{
	auto_subnets taken = {0};
	char text[NET_PREFIX_TEXT];
	int rc = ipam_pool_check(config, e);

	if (rc < 0)
		return rc;
	(void)net_prefix_parse(config->subnet, ret);
	*ret = net_prefix_subnet(ret);
	alloc_subnets_taken(c, &taken);
	LIST_EACH (other, &taken)
		if (net_prefix_overlap(other, ret))
			return err_set(e, -EEXIST, "subnet %s overlaps with %s of another network",
				       config->subnet, net_prefix_format(other, text));
	return 0;
}

/* Fills in a pool's subnet and gateway. */
static int pool_fill(struct controller_allocator *c, const struct store *s,
		     const struct network *net, uint8_t family, struct ipam_pool *config,
		     struct err *e)
{
	char text[NET_PREFIX_TEXT];
	struct net_prefix subnet;
	int rc;

	if (str_is_set(config->subnet)) {
		rc = alloc_network_subnet_check(c, config, &subnet, e);
	} else {
		rc = alloc_network_subnet_choose(c, s, net->spec.ingress, family, &subnet, e);
		if (rc == 0)
			str_set(&config->subnet, net_prefix_format(&subnet, text));
	}
	if (rc == 0)
		rc = gateway_fill(config, e);
	if (rc < 0 || network_subnet_is_movable(net, config))
		return rc;
	c->new_subnets = xreallocarray(c->new_subnets, c->n_new_subnets + 1, sizeof subnet);
	c->new_subnets[c->n_new_subnets++] = subnet;
	return 0;
}

static int vni_next(struct controller_allocator *c, uint32_t *ret, struct err *e)
{
	uint32_t vni = c->next_vni;

	for (uint32_t tries = 0; tries <= VNI_LAST - VNI_FIRST; tries++, vni++) {
		if (vni < VNI_FIRST || vni > VNI_LAST)
			vni = VNI_FIRST;
		if (alloc_number_find(c->vnis, vni))
			continue;
		*ret = vni;
		return 0;
	}
	return err_set(e, -ENOSPC, "no free VXLAN ID is left");
}

/*
 * Allocates the requested subnets of one family, or a default one if none was requested. As in
 * Docker, subnets of a disabled family stay in the spec and have no effect.
 */
static int alloc_family_fill(struct controller_allocator *c, const struct store *s,
			     struct network *net, uint8_t family, struct err *e)
{
	size_t from = net->ipam.config.n;
	int rc = 0;

	if (!network_spec_has_family(&net->spec, family))
		return 0;
	LIST_EACH (config, &net->spec.ipam.config)
		if (ipam_pool_family(config, &net->spec) == family)
			table_copy(&ipam_pool_table, LIST_ADD(&net->ipam.config), config);
	if (net->ipam.config.n == from)
		(void)LIST_ADD(&net->ipam.config);
	for (size_t i = from; rc == 0 && i < net->ipam.config.n; i++)
		rc = pool_fill(c, s, net, family, &net->ipam.config.v[i], e);
	return rc;
}

static int alloc_network_fill(struct controller_allocator *c, const struct store *s,
			      struct network *net, struct err *e)
{
	const struct ipam bare = {.driver = net->spec.ipam.driver,
				  .options = net->spec.ipam.options};
	int rc = vni_next(c, &net->vni, e);

	if (rc < 0)
		return rc;
	table_done(&ipam_table, &net->ipam);
	table_copy(&ipam_table, &net->ipam, &bare);
	if (!str_is_set(net->ipam.driver))
		str_set(&net->ipam.driver, "default");
	rc = alloc_family_fill(c, s, net, AF_INET, e);
	return rc < 0 ? rc : alloc_family_fill(c, s, net, AF_INET6, e);
}

int alloc_network_assign(struct controller_allocator *c, const struct controller_step *step,
			 struct network *net, struct err *e)
{
	size_t subnets = c->n_new_subnets;
	int rc = alloc_network_fill(c, step->store, net, e);

	if (rc < 0) {
		c->n_new_subnets = subnets;
		net->vni = 0;
		table_done(&ipam_table, &net->ipam);
		net->ipam = (struct ipam){0};
		return rc;
	}
	alloc_mark_number(c, &c->vnis, net->vni, net->o.id);
	c->next_vni = net->vni + 1;
	LIST_EACH (config, &net->ipam.config)
		decision_log(step, &net->o, "is assigned VXLAN ID %" PRIu32 " and subnet %s",
			     net->vni, config->subnet);
	return 0;
}

bool alloc_network_step(struct controller_allocator *c, struct controller_step *step,
			const char *id)
{
	const struct network *old = store_network(step->store, id);
	struct err e = ERR_INIT;
	struct network *net;

	if (network_is_ingress(old) && old->vni)
		alloc_ingress_subnets_step(c, step, old);
	if (!old || old->vni || old->pending_delete || !alloc_network_is_overlay(old))
		return false;
	net = object_clone(&old->o);
	if (alloc_network_assign(c, step, net, &e) < 0) {
		alloc_block(c, step, &old->o, e.msg);
		object_free(&net->o);
		return false;
	}
	alloc_unblock(c, id);
	changes_update(step->out, &old->o, &net->o, step->now_ns);
	return false;
}
