/*
 * Invariants of the store: references resolve, nothing is allocated twice, and a snapshot restores
 * the same objects and indexes.
 */
#include "fuzz/stateful/stateful.h"

static void reference_check(const struct store *s, const struct object *from, enum object_kind kind,
			    const char *id)
{
	if (!store_get(s, kind, str_or_empty(id)))
		script_fail("%s %s refers to the missing %s %s", object_kind_name(from->kind),
			    from->id, object_kind_name(kind), str_or_empty(id));
}

static void resource_claim(struct strmap *owners, const struct object *o, const char *scope,
			   const char *resource)
{
	auto_free char *key = xasprintf("%s of %s", resource, scope);
	const char *owner = strmap_get(owners, key);

	if (owner && strcmp(owner, o->id) != 0)
		script_fail("%s belongs to both %s and %s", key, owner, o->id);
	strmap_set(owners, key, o->id);
}

static void service_verify(const struct store *s, const struct service *svc, struct strmap *owners)
{
	if (svc->pending_delete)
		return;
	if (!store_template(s, svc->o.id, svc->template_version))
		script_fail("service %s has no template", svc->o.id);
	LIST_EACH (r, &svc->spec.task.container->secrets)
		reference_check(s, &svc->o, KIND_SECRET, r->id);
	LIST_EACH (r, &svc->spec.task.container->configs)
		reference_check(s, &svc->o, KIND_CONFIG, r->id);
	LIST_EACH (vip, &svc->endpoint.vips) {
		reference_check(s, &svc->o, KIND_NETWORK, vip->network);
		if (vip->address)
			resource_claim(owners, &svc->o, vip->network, vip->address);
	}
	LIST_EACH (p, &svc->endpoint.ports) {
		auto_free char *port = xasprintf("port %u/%d", p->published, (int)p->protocol);

		if (p->mode == PUBLISH_INGRESS && p->published)
			resource_claim(owners, &svc->o, "the mesh", port);
	}
}

static void task_verify(const struct store *s, const struct task *t, struct strmap *owners)
{
	if (!store_template(s, t->service, t->template_version))
		script_fail("task %s has no template", t->o.id);
	if (task_state_final(t->status.state) || !task_is_wanted(t))
		return;
	reference_check(s, &t->o, KIND_SERVICE, t->service);
	LIST_EACH (a, &t->networks)
		STRS_EACH (address, &a->addresses)
			resource_claim(owners, &t->o, a->network, address);
}

static void node_verify(const struct node *n)
{
	if (n->description.resources.nano_cpus < 0 || n->description.resources.memory < 0)
		script_fail("node %s has negative resources", n->o.id);
	/* Each session's welcome lists the managers' addresses, and each table the data paths. */
	if (strlen(str_or_empty(n->data_addr)) >= 2 * (size_t)STREAM_ADDRESS_MAX ||
	    (n->manager &&
	     strlen(str_or_empty(n->manager->addr)) >= 2 * (size_t)STREAM_ADDRESS_MAX))
		script_fail("node %s has an overlong address", n->o.id);
}

void check_store(struct store *s)
{
	struct strmap owners = {0};
	const struct registration *registration;
	struct store_walk w;
	const void *o;

	for (store_walk_kind(&w, s, KIND_NODE); (o = store_walk_next(&w));)
		node_verify(o);
	for (store_walk_kind(&w, s, KIND_SERVICE); (o = store_walk_next(&w));)
		service_verify(s, o, &owners);
	for (store_walk_kind(&w, s, KIND_TASK); (o = store_walk_next(&w));)
		task_verify(s, o, &owners);
	for (store_walk_kind(&w, s, KIND_REGISTRATION); (registration = store_walk_next(&w));)
		STRS_EACH (address, &registration->addresses)
			resource_claim(&owners, &registration->o, registration->network, address);
	strmap_done(&owners);
}

/* ---- Snapshots ---- */

static int snapshot_feed(void *load, const void *p, size_t n)
{
	struct err e = ERR_INIT;

	if (store_load_feed(load, p, n, &e) < 0)
		script_fail("a snapshot cannot be read: %s", e.msg);
	return 0;
}

static struct task_counts counts_of(const struct store *s, const struct object *o)
{
	return o->kind == KIND_NODE ? store_node_counts(s, o->id) : store_service_counts(s, o->id);
}

static void kind_compare(const struct store *s, const struct store *copy, enum object_kind kind)
{
	const struct object *o;
	struct store_walk w;

	for (store_walk_kind(&w, s, kind); (o = store_walk_next(&w));) {
		const struct object *twin = store_get(copy, kind, o->id);
		struct task_counts before = counts_of(s, o), after = counts_of(copy, o);

		if (!twin || !table_equal(object_table(kind), o, twin) ||
		    memcmp(&before, &after, sizeof before) != 0)
			script_fail("a snapshot changes %s %s", object_kind_name(kind), o->id);
	}
	for (enum store_index i = INDEX_ID; i <= INDEX_ROUTE_SECRET; i++) {
		struct store_range all = store_range_all(kind, i);

		if (store_range_count(s, &all) != store_range_count(copy, &all))
			script_fail("a snapshot changes index %d of kind %d", (int)i, (int)kind);
	}
}

void check_snapshot(struct store *s)
{
	struct store_load *load = store_load_new();
	struct store_pin *pin = store_pin(s);
	struct store *copy = store_new();
	struct err e = ERR_INIT;

	if (store_pin_encode(pin, snapshot_feed, load) < 0 || store_load_finish(load, &e) < 0)
		script_fail("a snapshot cannot be taken: %s", e.msg);
	store_swap(copy, load);
	for (enum object_kind kind = KIND_CLUSTER; kind < KIND_MAX; kind++)
		kind_compare(s, copy, kind);
	store_unpin(s, pin);
	store_load_free(load);
	store_free(copy);
}
