/*
 * Canaries, readiness and deadlines in the deployments workload, and the invariants of a verdict.
 *
 * A deployment succeeds only if every position has a ready task of its spec, and at the end of a
 * run all such deployments have succeeded. None waits without a listed problem. Until promotion, no
 * regular task gets the new template, and none is stopped for the sake of the update.
 */
#include "sim/sim_services_impl.h"

#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/problems.h"
#include "base/mem.h"
#include "manager/problems/service_problems.h"
#include "model/value/labels.h"

/* ---- Requests ---- */

void deploy_cluster_create(struct services *v, struct control *c)
{
	int64_t deadline = (int64_t)sim_random(v->sim, 4) * 2 * NS_PER_SEC;
	struct cluster *cluster = object_new(KIND_CLUSTER, "cluster", c->now_ns);

	cluster->spec.name = xstrdup("default");
	cluster->spec.orchestration.progress_deadline = xmemdup(&deadline, sizeof deadline);
	cluster->feature_level = FEATURE_LEVEL;
	cluster->ingress_created = true;
	changes_create(c->out, &cluster->o);
}

void deploy_choose(struct sim *s, struct service_spec *spec)
{
	static const char *const counts[] = {"0", "1", "2", "50%", "100%"};
	static const char *const images[] = {"good:1", "good:2",      "good:3",
					     "good:4", IMAGE_CRASHES, IMAGE_HANGS};

	strmap_remove(&spec->labels, STICKY_LABEL);
	if (sim_once_in(s, 2))
		str_set(&spec->task.container->image, images[sim_random(s, ARRAY_LEN(images))]);
	if (sim_once_in(s, 2))
		return;
	strmap_set(&spec->labels, CANARY_LABEL, counts[sim_random(s, ARRAY_LEN(counts))]);
	strmap_set(&spec->labels, CANARY_AUTO_LABEL, sim_once_in(s, 3) ? "500ms" : "0");
	if (sim_once_in(s, 4))
		strmap_set(&spec->labels, UPDATE_DEADLINE_LABEL, "3s");
}

struct call *deploy_promote_call(struct services *v, const struct service *svc)
{
	struct call *call = call_new(v, CONTROL_SERVICE_PROMOTE);

	call->request.id = xstrdup(svc->o.id);
	return call;
}

bool deploy_needs_repair(const struct store *s, const struct service *svc)
{
	const char *image = svc->spec.task.container->image;
	bool broken = strcmp(image, IMAGE_CRASHES) == 0 || strcmp(image, IMAGE_HANGS) == 0;

	if (!*store_cluster(s)->spec.orchestration.progress_deadline)
		return broken || service_canary(svc);
	return broken && svc->deployment->state >= DEPLOYMENT_SUCCEEDED &&
	       !update_is_in_progress(svc->update_status);
}

/* ---- Invariants ---- */

/* Returns true if the task is ready, has completed for good, or has changed since `decided`. */
static bool may_be_ready(const struct store *s, const struct service *svc, const struct task *t,
			 uint64_t decided)
{
	if (task_is_canary(t) || t->desired == TASK_REMOVE ||
	    service_template_fit(svc, store_template(s, t->service, t->template_version)) ==
		    TEMPLATE_DIFFERS)
		return false;
	if (t->o.version.index >= decided)
		return t->status.state >= TASK_RUNNING;
	if (task_is_wanted(t))
		return t->status.state == TASK_RUNNING && !t->status.unready;
	return t->status.state == TASK_COMPLETE && svc->spec.task.restart->condition != RESTART_ANY;
}

/* Changes from version `decided` on count in the deployment's favour. */
static bool all_are_ready(const struct store *s, const struct service *svc, uint64_t decided)
{
	const struct node *n;
	const struct task *t;
	struct store_walk w;
	uint64_t ready = 0;

	for (store_walk_service_tasks(&w, s, svc->o.id); (t = store_walk_next(&w));)
		if (may_be_ready(s, svc, t, decided))
			ready |= 1ull << (t->global ? (uint64_t)agent_place(t->node) : t->slot);
	if (svc->spec.mode.replicated)
		return (uint64_t)__builtin_popcountll(ready) >= service_replicas(&svc->spec);
	for (store_walk_kind(&w, s, KIND_NODE); (n = store_walk_next(&w));) {
		int place = agent_place(n->o.id);

		if (place >= 0 && n->o.version.index < decided && node_keeps_tasks(n) &&
		    n->spec.availability == AVAILABILITY_ACTIVE &&
		    scheduler_allows(&svc->spec.task, n) && !(ready >> place & 1))
			return false;
	}
	return true;
}

const char *verdict_rule_broken(const struct store *s, const struct service *old,
				const struct service *cur)
{
	const struct deployment *d = cur->deployment;

	if (!d || !old || d->state == old->deployment->state || store_service(s, cur->o.id) != cur)
		return NULL;
	if (d->state == DEPLOYMENT_FAILED && (!d->reason || !d->message))
		return "its deployment has failed without a reason";
	if (d->state == DEPLOYMENT_SUCCEEDED &&
	    (d->canary || d->rolled_back || !all_are_ready(s, cur, cur->o.version.index)))
		return "its deployment has succeeded, but not all of its tasks are ready";
	return NULL;
}

/* Returns true if the position has another regular task that is wanted. */
static bool has_sibling(const struct store *s, const struct task *t)
{
	const struct task *other;
	struct store_walk w;

	for (store_walk_service_tasks(&w, s, t->service); (other = store_walk_next(&w));)
		if (other != t && task_same_place(t, other) && task_is_wanted(other) &&
		    !task_is_canary(other))
			return true;
	return false;
}

const char *canary_rule_broken(const struct store *s, const struct task *old,
			       const struct task *cur)
{
	const struct service *svc = store_service(s, cur->service);
	const struct node *n = cur->node ? store_node(s, cur->node) : NULL;

	if (!svc || !service_canary(svc) || task_is_canary(cur) ||
	    !rule_is_earlier(&svc->o, &cur->o))
		return NULL;
	if ((!old || task_is_canary(old)) &&
	    cur->template_version != service_canary(svc)->stable_template)
		return "it is a regular task of the new template before the promotion";
	if (old && task_is_wanted(old) && cur->desired == TASK_SHUTDOWN &&
	    cur->status.state == TASK_RUNNING && node_keeps_tasks(n) &&
	    rule_is_earlier(&n->o, &cur->o) && scheduler_allows(&svc->previous_spec->task, n) &&
	    !has_sibling(s, cur))
		return "it is stopped before the promotion";
	return NULL;
}

void check_waiting(struct sim *sim, const struct store *s, const struct service *svc,
		   int64_t now_ns)
{
	const struct deployment *d = svc->deployment;
	struct problem_list list = {0};

	if (!update_is_open(svc->update_status) &&
	    (d->state == DEPLOYMENT_SUCCEEDED || d->rolled_back ||
	     all_are_ready(s, svc, UINT64_MAX)))
		return;
	service_problems(s, svc, now_ns + 2 * NS_PER_MS * LIMIT_PROBLEM_SLOW_MS, &list);
	if (!list.problems.n)
		sim_fail(sim, "the deployment of %s (%s, %s) could wait without a listed problem",
			 svc->spec.name, deployment_state_name(d->state),
			 svc->update_status ? svc->update_status->message : "no update");
	table_done(&problem_list_table, &list);
}
