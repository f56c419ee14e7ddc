/*
 * Expiry and migration of the records of removed nodes.
 *
 * A removed node is remembered as long as one of its certificates may be valid (see
 * manager/manager_accept.c). Normally each record is an object of its own. Managers of the first
 * release only know the list in the cluster object, which every removal rewrites. So a short list
 * stays there, where all versions can read it, and a long one is migrated to objects once all
 * managers support them. Each node is always in at least one of the two.
 */
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "manager/controller/controller_impl.h"

/* How long a record is kept after the certificate expires, to allow for clock skew. */
#define REMOVED_SLACK_NS (24 * 3600 * NS_PER_SEC)
#define REMOVED_RETRY_NS (3600 * NS_PER_SEC)
/*
 * Expiry is confirmed this many times, an hour apart, so that a clock that is briefly ahead does
 * not drop records.
 */
#define REMOVED_CHECKS 3
#define REMOVED_CHECK_NS (3600 * NS_PER_SEC)

struct controller_removed {
	struct controller controller;
	struct wakes wakes;  /* expiry time of each object */
	struct idset due;    /* expired objects */
	size_t at;           /* number of leading list entries already copied to objects */
	int64_t list_due_ns; /* earliest expiry in the list, or INT64_MAX */
	int checks;          /* consecutive checks that found an expired record */
	int64_t check_ns;    /* time of the next check */
	bool managers;       /* nodes have changed since `able` was computed */
	bool able;           /* every manager supports the objects */
};

/* Returns when a record may be dropped, or INT64_MAX (never) if its expiry has overflowed. */
static int64_t removed_until(int64_t expiry)
{
	return expiry > 0 && expiry < INT64_MAX - REMOVED_SLACK_NS ? expiry + REMOVED_SLACK_NS
								   : INT64_MAX;
}

/* ---- Records as objects ---- */

static int64_t record_until(const struct removed_node *r, struct clock_mark clock)
{
	int64_t until = removed_until(r->expiry);

	/* The certificates hold dates, so the date must have passed too. */
	return MAX_OF(until, lifetime_measured_end(until, r->clock, clock));
}

static void objects_reap(struct controller_removed *c, struct controller_step *step)
{
	size_t start = step->out->n;

	IDSET_EACH (entry, &c->due) {
		const struct object *o = store_get(step->store, KIND_REMOVED_NODE, entry->id);
		int64_t until;

		if (!controller_fits(step, start))
			return;
		until = o ? record_until((const struct removed_node *)o, step->clock) : 0;
		if (until > step->now_ns)
			wakes_set(&c->wakes, entry->id, until);
		if (!o || until > step->now_ns) {
			(void)idset_remove(&c->due, entry->id);
			continue;
		}
		decision_log(step, o, "is forgotten, because its certificates have expired");
		changes_delete(step->out, o);
	}
}

/* ---- Records in the cluster object's list ---- */

static bool managers_support_records(const struct store *s)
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

/* Drops the entries that have expired by `now_ns`. */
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

/*
 * Drops expired entries and returns when to check again. If the cluster object is too large for a
 * Raft entry, it is left unchanged.
 */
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

/* Copies each entry to an object, and clears the list only once the store has all of them. */
static void list_move(struct controller_removed *c, struct controller_step *step,
		      const struct cluster *cluster)
{
	size_t start = step->out->n, end = c->at + CONTROLLER_VISITS;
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
		return cluster->blocked.n > 0; /* added by a leader of the first release */
	if (cluster->blocked.n <= LIMIT_REMOVED_IN_ONE)
		return false;
	if (c->managers)
		c->able = managers_support_records(s);
	c->managers = false;
	return c->able;
}

static bool clock_is_trusted(struct controller_removed *c, int64_t now_ns)
{
	if (!idset_count(&c->due) && now_ns < c->list_due_ns) {
		c->checks = 0;
		c->check_ns = now_ns;
		return true;
	}
	if (c->checks <= REMOVED_CHECKS && now_ns >= c->check_ns) {
		c->checks++;
		c->check_ns = now_ns + REMOVED_CHECK_NS;
	}
	return c->checks > REMOVED_CHECKS;
}

static int64_t removed_step(struct controller *controller, struct controller_step *step)
{
	struct controller_removed *c =
		container_of(controller, struct controller_removed, controller);
	const struct cluster *cluster = store_cluster(step->store);
	bool trusted;

	controller_wake(&c->wakes, &c->due, step->now_ns);
	trusted = clock_is_trusted(c, step->now_ns);
	if (trusted)
		objects_reap(c, step);
	if (trusted && idset_count(&c->due))
		return step->now_ns;
	if (cluster && list_is_to_move(c, step->store, cluster)) {
		list_move(c, step, cluster);
		return step->now_ns;
	}
	if (!trusted)
		return MIN_OF(c->check_ns, wakes_next(&c->wakes));
	if (cluster && step->now_ns >= c->list_due_ns)
		c->list_due_ns = list_reap(step, cluster);
	return MIN_OF(c->list_due_ns, wakes_next(&c->wakes));
}

/* ---- Events ---- */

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
