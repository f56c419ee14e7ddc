/*
 * The indexes of tasks by service and by node.
 *
 * An index is a tree of groups, and a group is a nest (tree.h) that holds its tasks by ID. Tasks
 * are grouped by template in one index, and by node in the other. The cached ranks of the IDs
 * decide a search in a group, so it does not load the group's other tasks from memory.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/store/store_impl.h"
#include "manager/store/store_owned.h"

/* The tasks of one template or node. A group is never empty. */
struct task_group {
	struct tree_nest nest; /* its ID is `owner` */
	uint64_t version;      /* the template version; 0 for a node */
	uint32_t wanted, running, impaired, charged, live;
	char owner[]; /* the ID of the service or node */
};

static int match_owner(const struct object *o, const void *key)
{
	return strcmp(o->id, ((const struct store_key *)key)->id);
}

static int match_group(const struct object *o, const void *key)
{
	uint64_t have = ((const struct task_group *)o)->version;
	uint64_t want = ((const struct store_key *)key)->version;
	int by_owner = match_owner(o, key);

	return by_owner ? by_owner : (have > want) - (have < want);
}

static int compare_groups(const struct object *a, const struct object *b)
{
	return match_group(a, &(struct store_key){b->id, ((const struct task_group *)b)->version});
}

static uint64_t rank_group(const struct object *o)
{
	return tree_text_rank(o->id);
}

static const struct tree_order order_groups = {compare_groups, rank_group};

static struct tree_key group_key(tree_match match, const struct store_key *key)
{
	return (struct tree_key){match, key, true, tree_text_rank(key->id)};
}

/* ---- Changing ---- */

/* Returns the group for changing it in place. Creates it, or copies it if it is shared. */
static struct task_group *group_own(struct tree **index, const struct store_key *wanted)
{
	struct tree_key key = group_key(match_group, wanted);
	struct task_group *g = (struct task_group *)tree_find_unshared(*index, &key);
	const struct task_group *shared;
	size_t size;

	if (g)
		return g;
	shared = (const struct task_group *)tree_find(*index, &key);
	size = strlen(wanted->id) + 1;
	g = xmalloc(sizeof *g + size);
	*g = shared ? *shared : (struct task_group){.version = wanted->version};
	g->nest.o = (struct object){.kind = TREE_NEST, .id = memcpy(g->owner, wanted->id, size)};
	tree_ref(g->nest.tree);
	*index = tree_put(*index, &order_groups, &g->nest.o);
	return g;
}

static bool counts_as_wanted(const struct task *t)
{
	return t && task_is_wanted(t);
}

static bool counts_as_running(const struct task *t)
{
	return counts_as_wanted(t) && t->status.state == TASK_RUNNING;
}

static bool counts_as_impaired(const struct task *t)
{
	return counts_as_running(t) && !task_is_ready(t);
}

static void group_put(struct tree **index, const struct store_key *key, const struct task *old,
		      const struct task *cur)
{
	struct task_group *g = group_own(index, key);

	g->wanted = g->wanted + counts_as_wanted(cur) - counts_as_wanted(old);
	g->running = g->running + counts_as_running(cur) - counts_as_running(old);
	g->impaired = g->impaired + counts_as_impaired(cur) - counts_as_impaired(old);
	g->charged = g->charged + (cur && task_is_charged(cur)) - (old && task_is_charged(old));
	g->live = g->live + (cur && task_is_live(cur)) - (old && task_is_live(old));
	if (cur)
		g->nest.tree = tree_put(g->nest.tree, &store_order_id, &cur->o);
	else if (old)
		g->nest.tree = tree_remove(g->nest.tree, &store_order_id, &old->o);
	if (!g->nest.tree)
		*index = tree_remove(*index, &order_groups, &g->nest.o);
}

/* A key without an ID means that this version of the task is not in the index. */
static void groups_put(struct tree **index, struct store_key from, const struct task *old,
		       struct store_key to, const struct task *cur)
{
	bool stays = from.id && to.id && from.version == to.version && strcmp(from.id, to.id) == 0;

	if (from.id && !stays)
		group_put(index, &from, old, NULL);
	if (to.id)
		group_put(index, &to, stays ? old : NULL, cur);
}

static struct store_key template_key(const struct task *t)
{
	return t ? (struct store_key){t->service, t->template_version} : (struct store_key){0};
}

static struct store_key node_key(const struct task *t)
{
	return (struct store_key){.id = t ? t->node : NULL};
}

void store_tasks_put(struct store_roots *r, const struct task *old, const struct task *cur)
{
	groups_put(&r->service_tasks, template_key(old), old, template_key(cur), cur);
	groups_put(&r->node_tasks, node_key(old), old, node_key(cur), cur);
}

/* ---- Reading ---- */

static void groups_walk(struct store_walk *w, const struct tree *index, tree_match match,
			struct store_key wanted)
{
	struct tree_key key;

	w->key = wanted;
	key = group_key(match, &w->key);
	tree_walk_start(&w->tree, index, &key);
}

void store_walk_tasks_by_service(struct store_walk *w, const struct store *s)
{
	tree_walk_start(&w->tree, store_roots_of(s, KIND_TASK)->service_tasks, NULL);
}

void store_walk_service_tasks(struct store_walk *w, const struct store *s, const char *service)
{
	groups_walk(w, store_roots_of(s, KIND_TASK)->service_tasks, match_owner,
		    (struct store_key){.id = service});
}

void store_walk_template_tasks(struct store_walk *w, const struct store *s, const char *service,
			       uint64_t template_version)
{
	groups_walk(w, store_roots_of(s, KIND_TASK)->service_tasks, match_group,
		    (struct store_key){service, template_version});
}

void store_walk_node_tasks(struct store_walk *w, const struct store *s, const char *node)
{
	groups_walk(w, store_roots_of(s, KIND_TASK)->node_tasks, match_owner,
		    (struct store_key){.id = node});
}

static struct task_counts groups_count(struct store_walk *w)
{
	struct task_counts sum = {0};
	const struct task_group *g;

	while ((g = (const struct task_group *)tree_walk_next_entry(&w->tree))) {
		sum.tasks += tree_size(g->nest.tree);
		sum.wanted += g->wanted;
		sum.running += g->running;
		sum.impaired += g->impaired;
		sum.charged += g->charged;
		sum.live += g->live;
	}
	return sum;
}

struct task_counts store_service_counts(const struct store *s, const char *service)
{
	struct store_walk w;

	store_walk_service_tasks(&w, s, service);
	return groups_count(&w);
}

struct task_counts store_template_counts(const struct store *s, const char *service,
					 uint64_t template_version)
{
	struct store_walk w;

	store_walk_template_tasks(&w, s, service, template_version);
	return groups_count(&w);
}

struct task_counts store_node_counts(const struct store *s, const char *node)
{
	struct store_walk w;

	store_walk_node_tasks(&w, s, node);
	return groups_count(&w);
}
