/*
 * Counts a service's running, desired and completed tasks. See service_status.h.
 */
#include "api/cluster/service_status.h"

#include <string.h>

#include "base/hash.h"
#include "base/limits/swarm/versions.h"
#include "base/mem.h"

#define COUNTED_AT_ONCE 100 /* tasks visited in one step */
#define VISITED_MAX 8       /* tasks of a service that is small enough to do without the counts */

#define T struct service_status
static const struct field service_status_fields[] = {
	FIELD_U64(T, 0, running, "RunningTasks", 0),
	FIELD_U64(T, 0, desired, "DesiredTasks", 0),
	FIELD_U64(T, 0, completed, "CompletedTasks", 0),
	FIELD_U64(T, 0, outdated, "OutdatedTasks", FIELD_OMIT),
	FIELD_STRS(T, 0, outdated_images, "OutdatedImages", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(service_status, service_status_fields);

static bool status_task_runs(const struct task *t)
{
	return t->status.state == TASK_RUNNING && task_is_wanted(t);
}

/* ---- Tasks on nodes that are down, which stay wanted for a while if they have a local volume */

struct down_tasks {
	size_t n;
	UT_hash_handle hh; /* by the service's ID, which is borrowed from a task */
};

static struct down_tasks *down_tasks_of(const struct status_counter *c, const char *service)
{
	struct down_tasks *d;

	HASH_FIND(hh, c->down_tasks, service, strlen(service), d);
	return d;
}

static void down_task_add(struct status_counter *c, const struct task *t)
{
	struct down_tasks *d = down_tasks_of(c, t->service);

	if (!d) {
		d = xcalloc(1, sizeof *d);
		HASH_ADD_KEYPTR(hh, c->down_tasks, t->service, strlen(t->service), d);
	}
	d->n++;
}

/* Visits the next node that is down, or the next task on it. */
static void down_visit(struct status_counter *c, const struct store *store)
{
	const struct task *t;
	const struct node *n;

	if (c->down == DOWN_UNREAD) {
		store_search_start(&c->down_nodes, store, store_range_all(KIND_NODE, INDEX_DOWN));
		c->down = DOWN_NEXT_NODE;
	} else if (c->down == DOWN_IN_NODE) {
		t = store_walk_next(&c->tasks);
		if (!t)
			c->down = DOWN_NEXT_NODE;
		else if (t->service && status_task_runs(t))
			down_task_add(c, t);
	} else if (!(n = store_search_next(&c->down_nodes))) {
		c->down = DOWN_READ;
	} else if (store_node_counts(store, n->o.id).running) {
		store_walk_node_tasks(&c->tasks, store, n->o.id);
		c->down = DOWN_IN_NODE;
	}
}

void status_counter_done(struct status_counter *c)
{
	struct down_tasks *d, *next;

	HASH_ITER (hh, c->down_tasks, d, next) {
		HASH_DEL(c->down_tasks, d); /* NOLINT(clang-analyzer-unix.Malloc): not freed yet */
		free(d);
	}
	free(TAKE_PTR(c->completed));
	strs_done(&c->found.outdated_images);
}

/* ---- Services ---- */

/*
 * Returns true if the completed task is the one that counts for its slot or node. A task and its
 * replacement may both complete, if the first one's node was down.
 */
static bool completion_counts(struct status_counter *c, const struct store *store,
			      const struct task *t)
{
	const struct task *other;
	struct store_walk w;

	if (!t->global) {
		if (t->slot >= job_completions(&c->service->spec) || c->completed[t->slot])
			return false;
		c->completed[t->slot] = true;
		return true;
	}
	if (task_is_wanted(t))
		return true;
	for (store_walk_node_tasks(&w, store, t->node); (other = store_walk_next(&w));)
		if (other->status.state == TASK_COMPLETE &&
		    task_iteration(other) == task_iteration(t) &&
		    strcmp(other->service, t->service) == 0 &&
		    (task_is_wanted(other) || strcmp(other->o.id, t->o.id) < 0))
			return false;
	return true;
}

/* Counts the running task if it has another version than its service. */
static void outdated_count(struct status_counter *c, const struct store *store,
			   const struct task *t)
{
	const struct template *template = store_template(store, t->service, t->template_version);
	const struct container_spec *container = template ? template->spec.container : NULL;
	struct strs *images = &c->found.outdated_images;

	if (template != c->compared)
		c->differs = service_template_fit(c->service, template) == TEMPLATE_DIFFERS;
	c->compared = template;
	if (!template || !c->differs)
		return;
	c->found.outdated++;
	if (container && container->image && images->n < LIMIT_VERSIONS &&
	    !strs_has(images, container->image))
		strs_add(images, container->image);
}

/* Counts only a job's current iteration. A global service's desired count is its wanted tasks. */
static void status_task_count(struct status_counter *c, const struct store *store,
			      const struct task *t)
{
	const struct service *s = c->service;
	struct service_status *ret = &c->found;

	if (task_iteration(t) != service_iteration(s))
		return;
	if (status_task_runs(t)) {
		const struct node *n = t->node ? store_node(store, t->node) : NULL;
		bool runs = !n || n->status.state != NODE_DOWN;

		ret->running += runs;
		if (runs && t->template_version != s->template_version)
			outdated_count(c, store, t);
	}
	if (service_is_job(&s->spec) && t->status.state == TASK_COMPLETE)
		ret->completed += completion_counts(c, store, t);
	else if (service_is_global(&s->spec))
		ret->desired += task_is_wanted(t);
}

static void status_start(struct status_counter *c, const struct store *store,
			 const struct service *s)
{
	struct task_counts counts = store_service_counts(store, s->o.id);

	c->service = s;
	c->compared = NULL;
	strs_done(&c->found.outdated_images);
	c->found = (struct service_status){.desired = s->spec.mode.replicated_job
							      ? job_concurrency(&s->spec)
							      : service_replicas(&s->spec)};
	free(TAKE_PTR(c->completed));
	if (s->spec.mode.replicated_job)
		c->completed = xcalloc(job_completions(&s->spec) + 1, sizeof *c->completed);
	c->visiting = service_is_job(&s->spec) || counts.tasks <= VISITED_MAX ||
		      (s->update.number &&
		       counts.running !=
			       store_template_counts(store, s->o.id, s->template_version).running);
	if (c->visiting) {
		store_walk_service_tasks(&c->tasks, store, s->o.id);
		return;
	}
	c->found.running = counts.running;
	if (service_is_global(&s->spec))
		c->found.desired = counts.wanted;
}

bool status_counter_step(struct status_counter *c, const struct store *store,
			 const struct service *s)
{
	const struct down_tasks *down;
	const struct task *t;

	if (c->service != s)
		status_start(c, store, s);
	for (unsigned i = 0; i < COUNTED_AT_ONCE; i++) {
		if (c->visiting) {
			if (!(t = store_walk_next(&c->tasks)))
				return true;
			status_task_count(c, store, t);
		} else if (c->down != DOWN_READ) {
			down_visit(c, store);
		} else {
			down = down_tasks_of(c, s->o.id);
			c->found.running -= down ? down->n : 0;
			return true;
		}
	}
	return false;
}
