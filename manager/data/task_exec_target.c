/*
 * Resolves references such as "SERVICE.SLOT" to a task; see task_exec.h.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "manager/access/access.h"
#include "manager/data/task_exec.h"
#include "manager/store/store.h"
#include "model/swarm/service.h"

/* A parsed "SERVICE.PLACE" or "SERVICE.PLACE.ID". PLACE is a slot number or a node. */
struct target {
	const struct service *service;
	const char *place;
	uint64_t slot;           /* if PLACE is a number */
	const struct node *node; /* if PLACE names a node */
	bool numbered;
};

static bool node_is(const struct node *n, const char *name)
{
	return strcmp(n->o.id, name) == 0 ||
	       (n->description.hostname && strcmp(n->description.hostname, name) == 0) ||
	       (n->spec.name && strcmp(n->spec.name, name) == 0);
}

/* Finds a node by ID, name or hostname; `*ret` may be NULL. Returns -EINVAL if ambiguous. */
static int node_named(const struct store *store, const char *name, const struct node **ret,
		      struct err *e)
{
	const struct node *n;
	struct store_walk w;

	*ret = NULL;
	store_walk_kind(&w, store, KIND_NODE);
	while ((n = store_walk_next(&w))) {
		if (!node_is(n, name))
			continue;
		if (*ret)
			return err_set(e, -EINVAL,
				       "several nodes are named %.64s: specify the node by its ID",
				       name);
		*ret = n;
	}
	return 0;
}

static bool target_is_of(const struct target *t, const struct task *task)
{
	if (t->node)
		return task->node && strcmp(task->node, t->node->o.id) == 0;
	return t->numbered && !task->global && task->slot == t->slot;
}

/* Prefers running tasks, then tasks that are meant to keep running, then newer tasks. */
static bool target_is_better(const struct task *a, const struct task *b)
{
	bool a_runs = a->status.state == TASK_RUNNING, b_runs = b->status.state == TASK_RUNNING;

	if (a_runs != b_runs)
		return a_runs;
	if (task_is_wanted(a) != task_is_wanted(b))
		return task_is_wanted(a);
	return a->o.created > b->o.created;
}

static int place_missing(const struct target *t, struct err *e)
{
	const char *name = t->service->spec.name;

	if (t->service->spec.mode.global || t->service->spec.mode.global_job)
		return err_set(e, -ENOENT,
			       "global service %s has no task on node %.64s: its tasks are named "
			       "%s.NODE; see \"service ps %s\"",
			       name, t->place, name, name);
	return err_set(
		e, -ENOENT,
		"service %s has no slot %.64s: its tasks are named %s.SLOT; see \"service ps %s\"",
		name, t->place, name, name);
}

static int place_find(const struct store *store, const struct target *t, const struct task **ret,
		      struct err *e)
{
	const struct task *task, *best = NULL;
	struct store_walk w;

	store_walk_service_tasks(&w, store, t->service->o.id);
	while ((task = store_walk_next(&w)))
		if (target_is_of(t, task) && (!best || target_is_better(task, best)))
			best = task;
	if (!best)
		return place_missing(t, e);
	*ret = best;
	return 0;
}

/* Finds the task by the ID at the end of a container name such as "web.1.ID". */
static const struct task *task_at_end(const struct store *store, const char *place)
{
	const char *dot = strrchr(place, '.');

	return dot && strlen(dot + 1) == ID_CLUSTER_LEN ? store_task(store, dot + 1) : NULL;
}

int task_exec_target(const struct store *store, const struct access_token *token, const char *ref,
		     const struct task **ret, struct err *e)
{
	const char *dot = strchr(ref, '.');
	auto_free char *name = dot ? xstrndup(ref, (size_t)(dot - ref)) : NULL;
	const struct object *o;
	struct target t = {0};
	char *end;
	int rc;

	if (!dot) {
		rc = access_resolve(token, store, KIND_TASK, ref, &o, e);
		if (rc == 0)
			*ret = (const struct task *)o;
		return rc;
	}
	rc = access_resolve(token, store, KIND_SERVICE, name, &o, e);
	if (rc < 0)
		return rc;
	t.service = (const struct service *)o;
	t.place = dot + 1;
	*ret = task_at_end(store, t.place);
	if (*ret && strcmp((*ret)->service, o->id) == 0)
		return 0;
	t.slot = strtoull(t.place, &end, 10);
	t.numbered = *t.place >= '0' && *t.place <= '9' && !*end;
	rc = node_named(store, t.place, &t.node, e);
	return rc < 0 ? rc : place_find(store, &t, ret, e);
}
