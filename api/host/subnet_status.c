/*
 * Counts the addresses of a network's subnets. See subnet_status.h.
 *
 * Only the leader has the allocator's pools, so the handler fills pools of its own from the objects
 * that hold addresses. For an overlay, it reads them incrementally from a snapshot of the store.
 */
#include "api/host/subnet_status.h"

#include <inttypes.h>
#include <string.h>

#include "agent/engine/engine_running.h"
#include "api/error.h"
#include "base/mem.h"
#include "model/allocation/ipam.h"

#define OBJECTS_AT_ONCE 2000 /* read in one event-loop iteration */

static const enum object_kind holder_kinds[] = {KIND_SERVICE, KIND_TASK, KIND_REGISTRATION};

struct counting {
	struct buf json;
	char *network; /* its ID */
	LIST_OF(struct addr_pool *) pools;
	struct store *store; /* NULL for a network of this host */
	struct store_walk walk;
	size_t kind; /* the index of the walk's kind in holder_kinds */
	bool ended;
};

static void counting_free(void *data)
{
	struct counting *c = data;

	buf_done(&c->json);
	free(c->network);
	LIST_EACH (pool, &c->pools)
		addr_pool_free(*pool);
	free(c->pools.v);
	if (c->store)
		store_free(c->store);
	free(c);
}

/* Counts an address, with or without a prefix length, if `network` is the one being counted. */
static void address_count(struct counting *c, const char *network, const char *address)
{
	struct net_prefix p;

	if (!network || !address || strcmp(network, c->network) != 0 ||
	    (net_prefix_parse(address, &p) < 0 && net_ip_parse(address, &p.ip) < 0))
		return;
	LIST_EACH (pool, &c->pools)
		(void)addr_pool_take(*pool, &p.ip);
}

static void object_count(struct counting *c, const struct object *o)
{
	const struct service *s = (const struct service *)o;
	const struct task *t = (const struct task *)o;
	const struct registration *l = (const struct registration *)o;

	if (o->kind == KIND_SERVICE) {
		LIST_EACH (vip, &s->endpoint.vips)
			address_count(c, vip->network, vip->address);
	} else if (o->kind == KIND_REGISTRATION) {
		STRS_EACH (address, &l->addresses)
			address_count(c, l->network, address);
	} else if (!task_is_over(t)) {
		LIST_EACH (a, &t->networks)
			STRS_EACH (address, &a->addresses)
				address_count(c, a->network, address);
		for (size_t i = 0; t->ingress && i < t->ingress->addresses.n; i++)
			address_count(c, t->ingress->network, t->ingress->addresses.v[i]);
	}
}

/* Counts the next objects of the store. Returns true when all are counted. */
static bool objects_count(struct counting *c)
{
	for (unsigned i = 0; i < OBJECTS_AT_ONCE; i++) {
		const struct object *o = store_walk_next(&c->walk);

		if (o)
			object_count(c, o);
		else if (++c->kind < ARRAY_LEN(holder_kinds))
			store_walk_kind(&c->walk, c->store, holder_kinds[c->kind]);
		else
			return true;
	}
	return false;
}

static void containers_count(struct counting *c, struct engine *engine)
{
	size_t n;
	auto_free struct container **all = engine_running_containers(engine, &n);

	for (size_t i = 0; i < n; i++) {
		LIST_EACH (at, &all[i]->networks.endpoints) {
			address_count(c, at->value.network, at->value.ip);
			address_count(c, at->value.network, at->value.ip6);
		}
	}
}

static int counting_more(void *data, struct buf *out)
{
	struct counting *c = data;
	char subnet[NET_PREFIX_TEXT];

	if (c->ended)
		return 0;
	if (c->store && !objects_count(c))
		return 1;
	c->ended = true;
	(void)buf_add(out, c->json.p, c->json.len - 1); /* without the closing brace */
	(void)buf_adds(out, ",\"Status\":{\"IPAM\":{\"Subnets\":{");
	LIST_EACH (pool, &c->pools) {
		struct addr_pool_status s = addr_pool_status(*pool);

		(void)buf_addf(out,
			       "%s\"%s\":{\"IPsInUse\":%" PRIu64 ",\"DynamicIPsAvailable\":%" PRIu64
			       "}",
			       pool == c->pools.v ? "" : ",",
			       net_prefix_format(addr_pool_subnet(*pool), subnet), s.unavailable,
			       s.available);
	}
	(void)buf_adds(out, "}}}}\n");
	return buf_status(out) < 0 ? -EMSGSIZE : 1;
}

void subnet_status_reply(struct api_req *r, const struct network_ref *n, struct buf *json)
{
	struct api_swarm *swarm = r->ctx;
	bool overlay = strcmp(n->driver, "overlay") == 0;
	const struct store *store = overlay ? networks_store(swarm) : NULL;
	struct http_pull pull = {.pull = counting_more, .done = counting_free};
	struct addr_pool *pool;
	struct counting *c;

	if (r->minor < 52 || (overlay && !store) || buf_status(json) < 0) {
		api_reply_json(r, 200, json);
		return;
	}
	pull.data = c = xcalloc(1, sizeof *c);
	c->json = *json;
	c->network = xstrdup(n->id);
	LIST_EACH (config, &n->ipam->config)
		if (addr_pool_of(&pool, config, NULL, NULL) == 0)
			*LIST_ADD(&c->pools) = pool;
	if (store) {
		c->store = store_fork(store);
		store_walk_kind(&c->walk, c->store, holder_kinds[0]);
	} else {
		containers_count(c, swarm->engine);
	}
	http_reply_pull(r->http, 200, "application/json", &pull);
}
