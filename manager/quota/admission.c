/*
 * Checking changes of services against quotas. See admission.h.
 */
#include "manager/quota/admission.h"

#include <string.h>

#include "base/mem.h"
#include "base/strset.h"
#include "manager/rules/service_spec.h"
#include "manager/store/store_branch.h"
#include "model/service/schedule.h"
#include "model/swarm/deployment.h"
#include "model/value/one_off.h"
#include "scheduler/scheduler.h"

/* ---- What services request ---- */

/* Counts the nodes that can get a task, up to `max`. One that is down keeps its share. */
static uint64_t eligible_nodes(const struct store *s, const struct quota *q,
			       const struct task_spec *spec, uint64_t max)
{
	const struct node *n;
	struct store_walk w;
	uint64_t count = 0;

	for (store_walk_kind(&w, s, KIND_NODE); count < max && (n = store_walk_next(&w));)
		count += n->spec.availability != AVAILABILITY_DRAIN && scheduler_allows(spec, n) &&
			 quota_permits_node(q, n);
	return count;
}

/* A scheduled job never ends, so that its next run finds its share free. */
static bool job_has_ended(const struct store *s, const struct service *svc)
{
	const struct task *t;
	struct store_walk w;
	bool started = false;

	if (svc->one_off && svc->one_off->ended)
		return true;
	if (schedule_is_set(&svc->spec) || store_service_counts(s, svc->o.id).live)
		return false;
	for (store_walk_service_tasks(&w, s, svc->o.id); (t = store_walk_next(&w));) {
		if (task_iteration(t) != service_iteration(svc))
			continue;
		if (task_is_wanted(t) && t->status.state != TASK_COMPLETE)
			return false; /* it is about to be retried */
		started = true;
	}
	return started;
}

static uint64_t service_positions(const struct store *s, const struct quota *q,
				  const struct service *svc, const struct task_spec *spec)
{
	if (svc->pending_delete || (svc->job && job_has_ended(s, svc)))
		return 0;
	if (service_is_global(&svc->spec))
		return eligible_nodes(s, q, spec, UINT64_MAX);
	return svc->job ? MIN_OF(job_concurrency(&svc->spec), job_completions(&svc->spec))
			: service_replicas(&svc->spec);
}

static struct quota_amount amount_max(struct quota_amount a, struct quota_amount b)
{
	for (int r = 0; r < QUOTA_RESOURCES; r++)
		a.of[r] = MAX_OF(a.of[r], b.of[r]);
	return a;
}

/* With canaries it covers the present and both outcomes, so a promotion or an abort always fits. */
static struct quota_amount service_requested(const struct store *s, const struct quota *q,
					     const struct service *svc)
{
	const struct task_spec *stable = service_regular_task(svc);
	struct quota_amount size = quota_task_size(&q->spec, &svc->spec.task), sum = {0},
			    trial = {0};
	uint64_t n = service_positions(s, q, svc, &svc->spec.task);

	quota_amount_add(&sum, size, n);
	if (!service_canary(svc))
		return sum;
	quota_amount_add(&trial, quota_task_size(&q->spec, stable),
			 service_positions(s, q, svc, stable));
	quota_amount_add(&trial, size, canary_count(&svc->spec.labels, n));
	return amount_max(sum, trial);
}

struct quota_amount quota_requested(const struct store *s, const struct quota *q)
{
	struct quota_amount sum = {0};
	const struct service *svc;
	struct store_search w;

	for (quota_services_start(&w, s, q); (svc = quota_services_next(&w, q));)
		quota_amount_add(&sum, service_requested(s, q, svc), 1);
	return sum;
}

uint64_t quota_spare_replicas(const struct store *s, const struct service *svc)
{
	const struct quota *q = quota_of_service(s, svc);
	struct quota_amount total, requested, size;
	int64_t spare = INT64_MAX;

	if (q && quota_task_spec_check(q, &svc->spec.task, NULL) < 0)
		return 0;
	if (!quota_has_totals(q))
		return UINT64_MAX;
	total = quota_totals(&q->spec);
	requested = quota_requested(s, q);
	size = quota_task_size(&q->spec, &svc->spec.task);
	for (int r = 0; r < QUOTA_RESOURCES; r++)
		if (size.of[r] && total.of[r] != INT64_MAX)
			spare = MIN_OF(spare, (total.of[r] - requested.of[r]) / size.of[r]);
	return spare < 0 ? 0 : (uint64_t)spare;
}

/* ---- Changes ---- */

static const struct service *changed_service(const struct changes *batch, size_t i)
{
	return batch->v[i].kind == KIND_SERVICE ? (const struct service *)batch->v[i].object : NULL;
}

/* Returns whether the change replaces all tasks. Aborting canaries does not. */
static bool change_replaces_tasks(const struct store *s, const struct service *old,
				  const struct service *svc)
{
	const struct template *regular =
		store_template(s, old->o.id, service_regular_template(old));

	return svc->template_version != old->template_version &&
	       service_template_fit(svc, regular) == TEMPLATE_DIFFERS;
}

static bool change_starts_tasks(const struct store *s, const struct quota *q,
				const struct service *old, const struct service *svc)
{
	return !old || quota_of_service(s, old) != q || change_replaces_tasks(s, old, svc) ||
	       service_positions(s, q, svc, &svc->spec.task) >
		       service_positions(s, q, old, service_regular_task(old));
}

int quota_specs_check(const struct store *s, const struct changes *batch, size_t from,
		      struct strs *warnings, struct err *e)
{
	for (size_t i = from; i < batch->n; i++) {
		const struct service *svc = changed_service(batch, i);
		const struct quota *q = quota_of_service(s, svc);

		if (!q)
			continue;
		if (change_starts_tasks(s, q, store_service(s, svc->o.id), svc) &&
		    quota_task_spec_check(q, &svc->spec.task, e) < 0)
			return -EPERM;
		if (warnings && q->spec.constraints.n && !eligible_nodes(s, q, &svc->spec.task, 1))
			*LIST_ADD(warnings) = xasprintf(
				"service %s can run on none of the nodes that quota %s permits",
				svc->spec.name, q->o.id);
	}
	return 0;
}

/*
 * Returns what a start-first update needs beyond the service's request to replace one task at a
 * time. That is most at the last task if tasks grow, and at the first if they shrink.
 */
static struct quota_amount change_surge(const struct store *s, const struct quota *q,
					const struct service *old, const struct service *svc)
{
	bool back = svc->update_status && svc->update_status->state == UPDATE_ROLLBACK_STARTED;
	struct quota_amount surge = {0}, was, size;
	uint64_t outdated;

	if (!old || svc->job || service_canary(svc) || !change_replaces_tasks(s, old, svc) ||
	    !update_starts_first(back ? svc->spec.rollback : svc->spec.update))
		return surge;
	outdated = store_service_counts(s, svc->o.id).running -
		   store_template_counts(s, svc->o.id, svc->template_version).running;
	outdated = MIN_OF(outdated, service_positions(s, q, svc, &svc->spec.task));
	if (!outdated)
		return surge;
	surge = was = quota_task_size(&q->spec, service_regular_task(old));
	size = quota_task_size(&q->spec, &svc->spec.task);
	for (int r = 0; r < QUOTA_RESOURCES; r++)
		was.of[r] = MAX_OF(was.of[r] - size.of[r], (int64_t)0);
	quota_amount_add(&surge, was, outdated - 1);
	return surge;
}

/* What a batch does to one quota. */
struct quota_change {
	const struct quota *quota;
	struct quota_amount before, after;
	struct quota_amount surge; /* the largest, because updates can take turns */
	bool canaries;
};

static int totals_compare(const struct quota_change *x, struct err *e)
{
	struct quota_amount total = quota_totals(&x->quota->spec), peak = x->after;

	quota_amount_add(&peak, x->surge, 1);
	for (int r = 0; r < QUOTA_RESOURCES; r++) {
		bool exceeds = x->after.of[r] > MAX_OF(total.of[r], x->before.of[r]);
		const char *advice =
			x->canaries ? " with its canaries: use fewer of them" : ": request less";

		if (!exceeds && (!x->surge.of[r] || peak.of[r] <= total.of[r]))
			continue;
		return err_set(e, -EPERM,
			       "quota %s allows %s %s; its services request %s, and this change "
			       "needs %s%s, "
			       "or have an admin raise it with `shoal quota set`",
			       x->quota->o.id, quota_format(r, total.of[r]).text,
			       quota_unit(r, total.of[r]), quota_format(r, x->before.of[r]).text,
			       quota_format(r, exceeds ? x->after.of[r] : peak.of[r]).text,
			       exceeds ? advice
				       : " to start a new task first: use the order stop-first");
	}
	return 0;
}

/* `after` has the services of the batch. */
static int quota_change_check(const struct store *s, const struct store *after,
			      const struct quota *q, struct err *e)
{
	struct quota_change x = {.quota = q, .before = quota_requested(s, q)};
	const struct service *svc;
	struct store_search w;

	for (quota_services_start(&w, after, q); (svc = quota_services_next(&w, q));) {
		const struct service *old = store_service(s, svc->o.id);

		quota_amount_add(&x.after, service_requested(s, q, svc), 1);
		if (old == svc)
			continue;
		x.surge = amount_max(x.surge, change_surge(s, q, old, svc));
		x.canaries |= service_canary(svc) != NULL;
	}
	return totals_compare(&x, e);
}

int quota_totals_check(const struct store *s, const struct changes *batch, size_t from,
		       struct err *e)
{
	auto_strset checked = {0};
	struct store *after;
	int rc = 0;

	if (!store_count(s, KIND_QUOTA))
		return 0;
	after = store_branch(s);
	for (size_t i = from; i < batch->n; i++)
		if (changed_service(batch, i))
			store_branch_replace(after, store_get(after, KIND_SERVICE, batch->v[i].id),
					     batch->v[i].object);
	for (size_t i = from; rc == 0 && i < batch->n; i++) {
		const struct quota *q = quota_of_service(s, changed_service(batch, i));

		if (quota_has_totals(q) && strset_add(&checked, q->o.id, strlen(q->o.id)))
			rc = quota_change_check(s, after, q, e);
	}
	store_free(after);
	return rc;
}

int quota_rollback_check(const struct store *s, const struct service *svc, struct err *e)
{
	struct service *restored;
	struct changes batch;
	int rc;

	if (!store_count(s, KIND_QUOTA))
		return 0;
	changes_init(&batch);
	restored = object_clone(&svc->o);
	service_spec_roll_back(restored, false, s, svc->o.updated, &batch);
	restored->update_status = xcalloc(1, sizeof *restored->update_status);
	restored->update_status->state = UPDATE_ROLLBACK_STARTED;
	changes_update(&batch, &svc->o, &restored->o, svc->o.updated);
	rc = quota_specs_check(s, &batch, 0, NULL, e);
	if (rc == 0)
		rc = quota_totals_check(s, &batch, 0, e);
	changes_done(&batch);
	return rc;
}
