/*
 * Forks and pins, which share the trees of a store, and freeing what they leave behind.
 *
 * A fork or pin that is kept for long can be the last to hold a million objects. Those become the
 * garbage of its origin, the store from which it was taken, and are freed in pieces.
 *
 * A leader stages every status report on a fork, where each would copy a path in three large trees
 * that are discarded a moment later. A fork therefore defers changes of tasks: it collects them in
 * two small trees, and merges them into the indexes only if somebody iterates or counts tasks.
 *
 * New services and their templates are deferred in the same way, until somebody iterates or counts
 * them, searches an index, or updates or deletes a service or template.
 */
#include "base/mem.h"
#include "manager/store/store_branch.h"
#include "manager/store/store_impl.h"

#define COLLECT_BUDGET 4000 /* tree entries released per call; takes about a millisecond */

/* ---- Garbage ---- */

static struct store *origin_of(struct store *s)
{
	return s->origin ? s->origin : s;
}

bool store_collect(struct store *s)
{
	return tree_collect(&origin_of(s)->garbage, COLLECT_BUDGET);
}

void store_discard(struct store *s, struct store_roots *r)
{
	struct store *origin = origin_of(s);

	store_roots_discard(r, &origin->garbage);
	if (origin->freed)
		(void)tree_collect(&origin->garbage, SIZE_MAX);
	if (!store_collect(origin))
		return;
	for (struct store_watch *w = origin->watches; w; w = w->next)
		if (w->garbage)
			w->garbage(w->arg);
}

struct store *store_new(void)
{
	return xcalloc(1, sizeof(struct store));
}

void store_free(struct store *s)
{
	struct store *origin;

	if (!s)
		return;
	origin = origin_of(s);
	s->freed = true;
	store_log_done(&s->staged);
	tree_unref(s->deferred.put);
	tree_unref(s->deferred.deleted);
	tree_unref(s->deferred.services);
	tree_unref(s->deferred.templates);
	tree_unref(s->deferred.names);
	store_discard(s, &s->now);
	if (s != origin) {
		origin->forks--;
		free(s);
	}
	if (origin->freed && !origin->forks)
		free(origin);
}

/* ---- Forks ---- */

/* Returns new references to the roots, after merging all deferred changes. */
static struct store_roots roots_complete(const struct store *s)
{
	(void)store_roots_shared(s);
	return store_roots_ref(store_roots_of(s, KIND_TASK));
}

struct store *store_fork(const struct store *s)
{
	struct store *fork = store_new();

	fork->origin = origin_of((struct store *)(uintptr_t)s);
	fork->origin->forks++;
	fork->now = roots_complete(s);
	fork->now.version++; /* the version that the Raft entry will get */
	return fork;
}

struct store *store_branch(const struct store *fork)
{
	struct store *branch = store_fork(fork);

	branch->now.version = fork->now.version;
	return branch;
}

void store_branch_replace(struct store *branch, const struct object *old, const struct object *cur)
{
	(void)object_ref(old); /* the indexes may hold the only references */
	store_fork_put(branch, old, cur);
	object_unref(old);
}

static void task_defer(struct store_deferred *d, const struct object *old, const struct object *cur)
{
	if (cur) {
		d->deleted = tree_remove(d->deleted, &store_order_id, cur);
		d->put = tree_put(d->put, &store_order_id, cur);
	} else {
		d->deleted = tree_put(d->deleted, &store_order_id, old);
		d->put = tree_remove(d->put, &store_order_id, old);
	}
}

void store_fork_put(struct store *fork, const struct object *old, const struct object *cur)
{
	enum object_kind kind = (cur ? cur : old)->kind;
	struct store_deferred *d = &fork->deferred;

	if (kind == KIND_TASK) {
		task_defer(d, old, cur);
	} else if (kind == KIND_TEMPLATE && !old) {
		d->templates = tree_put(d->templates, &store_order_id, cur);
	} else if (kind == KIND_SERVICE && !old && object_name(cur)) {
		d->services = tree_put(d->services, &store_order_id, cur);
		d->names = tree_put(d->names, &store_order_name, cur);
	} else {
		(void)store_roots_of(fork, kind);
		store_roots_put(&fork->now, old, cur);
	}
}

/* Merges one tree of deferred objects into the indexes, and frees it. */
static void deferred_merge(struct store_roots *r, struct tree *objects, bool deleted)
{
	const struct object *o;
	struct tree_walk w;

	for (tree_walk_start(&w, objects, NULL); (o = tree_walk_next(&w));) {
		const struct object *old = store_find_id(r->kinds[o->kind], o->id);

		if (old || !deleted)
			store_roots_put(r, old, deleted ? NULL : o);
	}
	tree_unref(objects);
}

/* Merges both kinds at once, so that no later merge changes a tree that is being iterated. */
const struct store_roots *store_roots_shared(const struct store *s)
{
	struct store *fork = (struct store *)(uintptr_t)s; /* its contents stay the same */

	if (s->deferred.services || s->deferred.templates) {
		deferred_merge(&fork->now, TAKE_PTR(fork->deferred.services), false);
		deferred_merge(&fork->now, TAKE_PTR(fork->deferred.templates), false);
		tree_unref(TAKE_PTR(fork->deferred.names));
	}
	return &s->now;
}

const struct store_roots *store_roots_of(const struct store *s, enum object_kind kind)
{
	struct store *fork = (struct store *)(uintptr_t)s; /* its contents stay the same */

	if (kind == KIND_SERVICE || kind == KIND_TEMPLATE)
		return store_roots_shared(s);
	if (kind == KIND_TASK && (s->deferred.put || s->deferred.deleted)) {
		deferred_merge(&fork->now, TAKE_PTR(fork->deferred.put), false);
		deferred_merge(&fork->now, TAKE_PTR(fork->deferred.deleted), true);
	}
	return &s->now;
}

/* ---- Pins ---- */

struct store_pin *store_pin(struct store *s)
{
	struct store_pin *pin = xcalloc(1, sizeof *pin);

	pin->roots = roots_complete(s);
	return pin;
}

void store_unpin(struct store *s, struct store_pin *pin)
{
	if (!pin)
		return;
	store_discard(s, &pin->roots);
	free(pin);
}

void store_pin_walk(struct store_walk *w, const struct store_pin *pin, enum object_kind kind)
{
	tree_walk_start(&w->tree, pin->roots.kinds[kind], NULL);
}
