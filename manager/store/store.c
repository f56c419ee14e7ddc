/*
 * The store's indexes by ID and name, and their lookups and iterators.
 */
#include "manager/store/store.h"

#include <string.h>
#include <utlist.h>

#include "base/mem.h"
#include "manager/store/store_impl.h"
#include "manager/store/store_owned.h"
#include "manager/store/store_terms.h"
#include "manager/store/store_time.h"

struct name_key {
	enum object_kind kind;
	const char *name;
};

/* Comparison functions. compare_x() orders two objects, and match_x() an object and a key. */

static int compare_id(const struct object *a, const struct object *b)
{
	return strcmp(a->id, b->id);
}

static uint64_t rank_id(const struct object *o)
{
	return tree_text_rank(o->id);
}

const struct tree_order store_order_id = {compare_id, rank_id};

static int match_id(const struct object *o, const void *key)
{
	return strcmp(o->id, key);
}

static int compare_u64(uint64_t a, uint64_t b)
{
	return a < b ? -1 : a > b;
}

/* The top byte is the kind, which leaves room for seven characters of the name. */
static uint64_t rank_name(enum object_kind kind, const char *name)
{
	return (uint64_t)kind << 56 | tree_text_rank(name) >> 8;
}

static uint64_t rank_of_name(const struct object *o)
{
	return rank_name(o->kind, object_name(o));
}

static int compare_name(const struct object *a, const struct object *b)
{
	int by_kind = compare_u64(a->kind, b->kind);

	return by_kind ? by_kind : strcmp(object_name(a), object_name(b));
}

const struct tree_order store_order_name = {compare_name, rank_of_name};

static int match_name(const struct object *o, const void *key)
{
	const struct name_key *k = key;
	int by_kind = compare_u64(o->kind, k->kind);

	return by_kind ? by_kind : strcmp(object_name(o), k->name);
}

/* Template IDs are "SERVICE.VERSION" and registration IDs "NODE.KEY", so the owner is a prefix. */
static int match_owner_prefix(const struct object *o, const void *key)
{
	const char *owner = ((const struct store_key *)key)->id;
	size_t n = strlen(owner);
	int by_owner = strncmp(o->id, owner, n);

	return by_owner ? by_owner : compare_u64((unsigned char)o->id[n], '.');
}

static bool store_has_name(const struct object *o)
{
	return o && object_name(o);
}

static void names_put(struct tree **names, const struct object *old, const struct object *cur)
{
	bool was = store_has_name(old), is = store_has_name(cur);

	if (was && (!is || compare_name(old, cur) != 0))
		*names = tree_remove(*names, &store_order_name, old);
	if (is)
		*names = tree_put(*names, &store_order_name, cur);
}

void store_roots_put(struct store_roots *r, const struct object *old, const struct object *cur)
{
	struct tree **kind = &r->kinds[old ? old->kind : cur->kind];

	object_ref(old); /* the trees may drop their last reference while we still compare it */
	names_put(&r->names, old, cur);
	if (kind == &r->kinds[KIND_TASK])
		store_tasks_put(r, (const struct task *)old, (const struct task *)cur);
	store_terms_put(&r->terms, old, cur);
	r->updated_bound = MAX_OF(r->updated_bound, cur ? cur->updated : 0);
	if (cur)
		*kind = tree_put(*kind, &store_order_id, cur);
	else
		*kind = tree_remove(*kind, &store_order_id, old);
	object_unref(old);
}

struct store_roots store_roots_ref(const struct store_roots *r)
{
	for (size_t i = 0; i < KIND_LIMIT; i++)
		tree_ref(r->kinds[i]);
	tree_ref(r->names);
	tree_ref(r->service_tasks);
	tree_ref(r->node_tasks);
	tree_ref(r->terms);
	return *r;
}

void store_roots_unref(struct store_roots *r)
{
	struct tree *garbage = NULL;

	store_roots_discard(r, &garbage);
	(void)tree_collect(&garbage, SIZE_MAX);
}

void store_roots_discard(struct store_roots *r, struct tree **garbage)
{
	for (size_t i = 0; i < KIND_LIMIT; i++)
		tree_discard(garbage, r->kinds[i]);
	tree_discard(garbage, r->names);
	tree_discard(garbage, r->service_tasks);
	tree_discard(garbage, r->node_tasks);
	tree_discard(garbage, r->terms);
	*r = (struct store_roots){0};
}

uint64_t store_version(const struct store *s)
{
	return s->now.version;
}

int64_t store_updated_bound(const struct store *s)
{
	return s->now.updated_bound;
}

const struct object *store_find_id(const struct tree *t, const char *id)
{
	return t ? tree_find(t, &(struct tree_key){match_id, id, true, tree_text_rank(id)}) : NULL;
}

const struct object *store_get(const struct store *s, enum object_kind kind, const char *id)
{
	const struct object *deferred = NULL;

	if (!id || (kind == KIND_TASK && store_find_id(s->deferred.deleted, id)))
		return NULL;
	if (kind == KIND_TASK)
		deferred = store_find_id(s->deferred.put, id);
	else if (kind == KIND_SERVICE)
		deferred = store_find_id(s->deferred.services, id);
	else if (kind == KIND_TEMPLATE)
		deferred = store_find_id(s->deferred.templates, id);
	return deferred ? deferred : store_find_id(s->now.kinds[kind], id);
}

const struct object *store_named(const struct store *s, enum object_kind kind, const char *name)
{
	struct name_key wanted = {kind, name};
	struct tree_key key = {.match = match_name, .key = &wanted, .ranked = true};
	const struct object *deferred;

	if (!name)
		return NULL;
	key.rank = rank_name(kind, name);
	deferred = tree_find(s->deferred.names, &key);
	return deferred ? deferred : tree_find(s->now.names, &key);
}

size_t store_count(const struct store *s, enum object_kind kind)
{
	return tree_size(store_roots_of(s, kind)->kinds[kind]);
}

const struct template *store_template(const struct store *s, const char *service,
				      uint64_t template_version)
{
	char id[TEMPLATE_ID_MAX];

	template_id(service, template_version, id);
	return (const struct template *)store_get(s, KIND_TEMPLATE, id);
}

void store_walk_kind(struct store_walk *w, const struct store *s, enum object_kind kind)
{
	tree_walk_start(&w->tree, store_roots_of(s, kind)->kinds[kind], NULL);
}

static int match_after(const struct object *o, const void *key)
{
	return strcmp(o->id, ((const struct store_key *)key)->id) <= 0 ? -1 : 0;
}

void store_walk_kind_after(struct store_walk *w, const struct store *s, enum object_kind kind,
			   const char *id)
{
	w->key = (struct store_key){.id = id};
	tree_walk_start(&w->tree, store_roots_of(s, kind)->kinds[kind],
			&(struct tree_key){.match = match_after, .key = &w->key});
	w->tree.key.match = NULL; /* all later objects match too */
}

void store_walk_owned(struct store_walk *w, const struct store *s, enum object_kind kind,
		      const char *owner)
{
	w->key = (struct store_key){.id = owner};
	tree_walk_start(&w->tree, store_roots_of(s, kind)->kinds[kind],
			&(struct tree_key){.match = match_owner_prefix, .key = &w->key});
}

size_t store_owned_count(const struct store *s, enum object_kind kind, const char *owner)
{
	struct store_key wanted = {.id = owner};

	return tree_count(store_roots_of(s, kind)->kinds[kind],
			  &(struct tree_key){.match = match_owner_prefix, .key = &wanted});
}

void store_walk_service_templates(struct store_walk *w, const struct store *s, const char *service)
{
	store_walk_owned(w, s, KIND_TEMPLATE, service);
}

void store_walk_node_registrations(struct store_walk *w, const struct store *s, const char *node)
{
	store_walk_owned(w, s, KIND_REGISTRATION, node);
}

const void *store_walk_next(struct store_walk *w)
{
	return tree_walk_next(&w->tree);
}

bool store_node_removed(const struct store *s, const char *id)
{
	const struct cluster *c = store_cluster(s);

	return store_get(s, KIND_REMOVED_NODE, id) || (c && MAP_GET(&c->blocked, id));
}

void store_watch_add(struct store *s, struct store_watch *w)
{
	LL_APPEND(s->watches, w); /* watchers are notified in registration order */
}

void store_watch_remove(struct store *s, struct store_watch *w)
{
	for (struct store_watch **at = &s->watches; *at; at = &(*at)->next) {
		if (*at == w) {
			*at = w->next;
			return;
		}
	}
}
