/*
 * Charging tasks to quotas. See gate.h.
 */
#include "manager/quota/gate.h"

#include "base/mem.h"
#include "manager/quota/admission.h"
#include "model/swarm/service.h"

/* Counts the charged tasks that were told to stop, but whose node is down and cannot report it. */
static size_t lost_tasks(const struct store *s, const struct template *template)
{
	const struct task *t;
	struct store_walk w;
	size_t count = 0;

	store_walk_template_tasks(&w, s, template->service, template->template_version);
	while ((t = store_walk_next(&w))) {
		const struct node *n;

		if (task_is_wanted(t) || !task_is_charged(t))
			continue;
		n = store_node(s, t->node);
		count += !n || n->status.state == NODE_DOWN;
	}
	return count;
}

struct quota_amount quota_used(const struct store *s, const struct quota *q)
{
	const struct store_range down = store_range_all(KIND_NODE, INDEX_DOWN);
	const bool any_down = store_range_count(s, &down) > 0;
	struct quota_amount sum = {0};
	const struct service *svc;
	struct store_search services;

	for (quota_services_start(&services, s, q); (svc = quota_services_next(&services, q));) {
		const struct template *t;
		struct store_walk w;

		for (store_walk_service_templates(&w, s, svc->o.id); (t = store_walk_next(&w));) {
			struct task_counts n =
				store_template_counts(s, svc->o.id, t->template_version);

			if (any_down && n.charged > n.running && n.tasks > n.wanted)
				n.charged -= lost_tasks(s, t);
			quota_amount_add(&sum, quota_task_size(&q->spec, &t->spec), n.charged);
		}
	}
	return sum;
}

/*
 * A job's task loses its charge as it exits, so its retry normally queues like a new task. It is
 * exempt if the quota no longer admits the job, because it might then wait forever.
 */
static bool job_retry_inherits(const struct store *s, const struct quota *q,
			       const struct template *template, const struct task *old)
{
	struct quota_amount requested;

	if (!old->iteration || old->status.state < TASK_ASSIGNED)
		return false;
	requested = quota_requested(s, q);
	for (int r = 0; r < QUOTA_RESOURCES; r++)
		if (requested.of[r] > quota_totals(&q->spec).of[r])
			return true;
	return quota_task_spec_check(q, &template->spec, NULL) < 0;
}

void quota_inherit(const struct store *s, const struct task *old, struct task *replacement)
{
	const struct template *template;
	const struct quota *q;
	struct quota_amount size;
	struct task_quota share;

	if (!store_count(s, KIND_QUOTA) || !old)
		return;
	q = quota_of_service(s, store_service(s, old->service));
	template = store_template(s, old->service, old->template_version);
	if (!q || !template || !(task_is_charged(old) || job_retry_inherits(s, q, template, old)))
		return;
	size = quota_task_size(&q->spec, &template->spec);
	share = (struct task_quota){.inherited_nano_cpus = size.of[QUOTA_CPUS],
				    .inherited_memory = size.of[QUOTA_MEMORY]};
	if (old->status.state < TASK_ASSIGNED) { /* it passes on no more than it has inherited */
		share.inherited_nano_cpus =
			MIN_OF(size.of[QUOTA_CPUS], old->quota->inherited_nano_cpus);
		share.inherited_memory =
			MIN_OF(size.of[QUOTA_MEMORY], old->quota->inherited_memory);
	}
	replacement->quota = xmemdup(&share, sizeof share);
}

void quota_gate_done(struct quota_gate *g)
{
	free(g->accounts.v);
	*g = (struct quota_gate){0};
}

void quota_gate_select(struct quota_gate *g, const struct store *s, const struct service *svc,
		       const struct template *template)
{
	const struct quota *q = quota_of_service(s, svc);

	g->spec = &template->spec;
	g->account = NULL;
	LIST_EACH (account, &g->accounts)
		if (account->quota == q)
			g->account = account;
	if (!q || g->account)
		return;
	g->account = LIST_ADD(&g->accounts);
	g->account->quota = q;
	if (quota_has_totals(q))
		g->account->used = quota_used(s, q);
}

int quota_gate_check(const struct quota_gate *g, const struct task *t, size_t ahead, struct err *e)
{
	struct quota_amount size, total, used, inherited = {0};
	const struct quota *q;

	if (!g->account)
		return 0;
	q = g->account->quota;
	if (t->quota)
		inherited = (struct quota_amount){
			{1, t->quota->inherited_nano_cpus, t->quota->inherited_memory}};
	else if (quota_task_spec_check(q, g->spec, e) < 0)
		return -EPERM;
	size = quota_task_size(&q->spec, g->spec);
	total = quota_totals(&q->spec);
	used = g->account->used;
	quota_amount_add(&used, size, ahead + !task_is_charged(t));
	for (int r = 0; r < QUOTA_RESOURCES; r++)
		if (size.of[r] > inherited.of[r] && used.of[r] > total.of[r])
			return err_set(
				e, -EPERM,
				"quota %s allows %s %s; the other tasks use %s, and this one "
				"needs %s",
				q->o.id, quota_format(r, total.of[r]).text,
				quota_unit(r, total.of[r]),
				quota_format(r, used.of[r] - size.of[r]).text,
				quota_format(r, size.of[r]).text);
	return 0;
}

void quota_gate_pass(struct quota_gate *g, struct task *t)
{
	struct quota_account *a = g->account;
	struct task_quota settings;

	if (t->quota)
		table_free(&task_quota_table, TAKE_PTR(t->quota));
	else if (a)
		quota_amount_add(&a->used, quota_task_size(&a->quota->spec, g->spec), 1);
	if (a && quota_task_settings(a->quota, g->spec, &settings))
		t->quota = xmemdup(&settings, sizeof settings);
}
