/*
 * Removed nodes are remembered as long as a certificate of theirs may be valid: see
 * manager_accept.c. Each is an object of its own. Managers of the first version know only the list
 * in the cluster object, which each removal writes anew; so a list that is short stays there, where
 * every version reads it, and a long one moves once all managers can follow. At each moment every
 * node stands in at least one of the two.
 */
#include <string.h>

#include "base/clock.h"
#include "base/limits/raft.h"
#include "manager/controller/controller_impl.h"

/* How long one is kept when its certificate has ended: other managers' clocks may be others. */
#define REMOVED_SLACK_NS (24 * 3600 * NS_PER_SEC)
#define REMOVED_RETRY_NS (3600 * NS_PER_SEC)
/* A clock that is ahead for a while forgets nobody: their time has come each time it is looked. */
#define REMOVED_LOOKS 3
#define REMOVED_LOOK_NS (3600 * NS_PER_SEC)

struct controller_removed {
	struct controller controller;
	struct wakes wakes;  /* when each object can go */
	struct idset due;    /* those that can */
	size_t at;           /* so many entries of the list are objects as well */
	int64_t list_due_ns; /* when the next of them can go; INT64_MAX: none */
	int looks;           /* so often was there something that can go */
	int64_t look_ns;     /* the next time */
	bool managers;       /* they have changed since a step looked at them */
	bool able;           /* every manager knows the objects */
};

/* When it can go. One whose sum has overflowed never does. */
static int64_t removed_until(int64_t expiry)
{
	return expiry > 0 && expiry < INT64_MAX - REMOVED_SLACK_NS ? expiry + REMOVED_SLACK_NS
								   : INT64_MAX;
}

/* The objects */

static void objects_reap(struct controller_removed *c, struct controller_step *step)
{
	size_t start = step->out->n;

	IDSET_EACH (entry, &c->due) {
		const struct object *o = store_get(step->store, KIND_REMOVED_NODE, entry->id);

		if (!controller_fits(step, start))
			return;
		if (o)
			changes_delete(step->out, o);
		else
			(void)idset_remove(&c->due, entry->id);
	}
}

/* The list */

static bool managers_are_able(const struct store *s)
{
	const struct node *n;
	struct store_walk w;

	store_walk_kind(&w, s, KIND_NODE);
	while ((n = store_walk_next(&w)))
		if (n->spec.role == ROLE_MANAGER &&
		    n->description.feature_level < FEATURE_REMOVED_NODES)
			return false;
	return true;
}

/* Drops those whose time has come by `now_ns`. */
static void list_drop(struct cluster *cluster, int64_t now_ns)
{
	size_t kept = 0;

	for (size_t i = 0; i < cluster->blocked.n; i++) {
		if (removed_until(cluster->blocked.v[i].value.expiry) > now_ns) {
			cluster->blocked.v[kept++] = cluster->blocked.v[i];
			continue;
		}
		table_done(&blocked_node_table, &cluster->blocked.v[i].value);
		free(cluster->blocked.v[i].key);
	}
	cluster->blocked.n = kept;
}

/* When to look again. An object that has grown beyond what can be written stays as it is. */
static int64_t list_reap(struct controller_step *step, const struct cluster *old)
{
	struct cluster *edit = object_clone(&old->o);
	size_t start = step->out->n;

	list_drop(edit, step->now_ns);
	changes_update(step->out, &old->o, &edit->o, step->now_ns);
	if (!changes_overflow(step->out))
		return step->now_ns;
	changes_truncate(step->out, start);
	return step->now_ns + REMOVED_RETRY_NS;
}

static struct object *removed_make(const struct cluster *cluster, size_t i, int64_t now_ns)
{
	struct removed_node *r = object_new(KIND_REMOVED_NODE, cluster->blocked.v[i].key, now_ns);

	r->expiry = cluster->blocked.v[i].value.expiry;
	return &r->o;
}

static bool entry_is_settled(const struct controller_step *step, const struct cluster *cluster,
			     size_t i)
{
	return store_get(step->store, KIND_REMOVED_NODE, cluster->blocked.v[i].key);
}

/* First each entry becomes an object; only when the store has them all the list goes. */
static void list_move(struct controller_removed *c, struct controller_step *step,
		      const struct cluster *cluster)
{
	size_t start = step->out->n, end = c->at + CONTROLLER_LOOKS;
	struct cluster *edit;

	while (c->at < cluster->blocked.n && c->at < end && entry_is_settled(step, cluster, c->at))
		c->at++;
	for (size_t i = c->at; i < cluster->blocked.n && i < end && controller_fits(step, start);
	     i++)
		if (!entry_is_settled(step, cluster, i))
			changes_create(step->out, removed_make(cluster, i, step->now_ns));
	if (c->at < cluster->blocked.n)
		return;
	edit = object_clone(&cluster->o);
	list_drop(edit, INT64_MAX);
	edit->feature_level = MAX_OF(edit->feature_level, FEATURE_REMOVED_NODES);
	changes_update(step->out, &cluster->o, &edit->o, step->now_ns);
}

static bool list_is_to_move(struct controller_removed *c, const struct store *s,
			    const struct cluster *cluster)
{
	if (cluster->feature_level >= FEATURE_REMOVED_NODES)
		return cluster->blocked.n > 0; /* a manager of the first version has led since */
	if (cluster->blocked.n <= LIMIT_REMOVED_IN_ONE)
		return false;
	if (c->managers)
		c->able = managers_are_able(s);
	c->managers = false;
	return c->able;
}

static bool is_sure(struct controller_removed *c, int64_t now_ns)
{
	if (!idset_count(&c->due) && now_ns < c->list_due_ns) {
		c->looks = 0;
		c->look_ns = now_ns;
		return true;
	}
	if (c->looks <= REMOVED_LOOKS && now_ns >= c->look_ns) {
		c->looks++;
		c->look_ns = now_ns + REMOVED_LOOK_NS;
	}
	return c->looks > REMOVED_LOOKS;
}

static int64_t removed_step(struct controller *controller, struct controller_step *step)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);
	const struct cluster *cluster = store_cluster(step->store);
	bool sure;

	controller_wake(&c->wakes, &c->due, step->now_ns);
	sure = is_sure(c, step->now_ns);
	if (sure)
		objects_reap(c, step);
	if (sure && idset_count(&c->due))
		return step->now_ns;
	if (cluster && list_is_to_move(c, step->store, cluster)) {
		list_move(c, step, cluster);
		return step->now_ns;
	}
	if (!sure)
		return MIN_OF(c->look_ns, wakes_next(&c->wakes));
	if (cluster && step->now_ns >= c->list_due_ns)
		c->list_due_ns = list_reap(step, cluster);
	return MIN_OF(c->list_due_ns, wakes_next(&c->wakes));
}

/* Events */

static void removed_cluster_event(struct controller *controller, const struct store *s,
				  const struct cluster *old, const struct cluster *cur)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);

	c->at = 0;
	c->list_due_ns = INT64_MAX;
	for (size_t i = 0; cur && i < cur->blocked.n; i++)
		c->list_due_ns =
			MIN_OF(c->list_due_ns, removed_until(cur->blocked.v[i].value.expiry));
}

static void controller_removed_node_event(struct controller *controller, const struct store *s,
					  const struct node *old, const struct node *cur)
{
	container_of(controller, struct controller_removed, controller)->managers = true;
}

static void removed_node_event(struct controller *controller, const struct store *s,
			       const struct removed_node *old, const struct removed_node *cur)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);

	if (cur)
		wakes_set(&c->wakes, cur->o.id, removed_until(cur->expiry));
	else
		wakes_clear(&c->wakes, old->o.id);
}

static void removed_begin(struct controller *controller)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);

	c->list_due_ns = INT64_MAX;
	c->managers = true;
}

static void removed_done(struct controller *controller)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);

	wakes_done(&c->wakes);
	idset_done(&c->due);
}

static const struct controller_class removed_class = {
	.name = "removed",
	.size = sizeof(struct controller_removed),
	.init = removed_begin,
	.done = removed_done,
	.derives = {KIND_CLUSTER, KIND_REMOVED_NODE},
	.cluster = removed_cluster_event,
	.node = controller_removed_node_event,
	.removed_node = removed_node_event,
	.step = removed_step,
};

struct controller *controller_removed_new(void)
{
	return controller_new(&removed_class);
}
