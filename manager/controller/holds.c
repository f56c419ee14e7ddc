/*
 * Converting tasks and templates to scheduler groups.
 */
#include "manager/controller/holds.h"

#include "model/swarm/encryption.h"
#include "model/swarm/task_features.h"
#include "model/host/proxy.h"

static void holds_group_of(const struct template *template, struct sched_group *ret)
{
	*ret = (struct sched_group){.service = template->service,
				    .template_version = template->template_version,
				    .spec = &template->spec,
				    .endpoint = template->endpoint};
}

bool controller_task_holds(const struct store *s, const struct task *t, struct sched_group *ret,
			   bool *ret_active)
{
	const struct template *template;

	if (!t || !t->node || t->status.state < TASK_ASSIGNED || task_is_over(t))
		return false;
	template = store_template(s, t->service, t->template_version);
	if (!template)
		return false;
	holds_group_of(template, ret);
	ret->given = &t->generic;
	*ret_active = task_is_live(t);
	return true;
}

void controller_task_failed(struct scheduler *s, const struct task *t)
{
	if (t->node && task_has_finished(t) && t->status.state != TASK_COMPLETE)
		scheduler_failed(s, t->service, t->template_version, t->node, task_ended_ns(t));
}

/* Returns true if the task needs networking features that an older node would reject or ignore. */
static bool spec_needs_networking(const struct store *s, const struct task_spec *spec)
{
	struct proxy_ports proxy = {0};

	LIST_EACH (a, &spec->networks) {
		const struct network *n = store_network(s, str_or_empty(a->target));

		if (a->driver_opts.n)
			return true;
		if (n && (n->spec.enable_ipv6 || network_is_encrypted(&n->spec) ||
			  network_driver_is_local(n->spec.driver)))
			return true;
	}
	return spec->container && proxy_label_read(&spec->container->labels, &proxy, NULL) == 0 &&
	       proxy.wanted;
}

void controller_template_group(const struct store *s, const struct template *template,
			       struct sched_group *ret)
{
	holds_group_of(template, ret);
	ret->feature_level = task_spec_feature_level(&template->spec);
	if (!ret->feature_level && spec_needs_networking(s, &template->spec))
		ret->feature_level = FEATURE_NETWORKING;
}

bool controller_service_group(const struct store *s, const struct service *svc,
			      struct sched_group *ret)
{
	const struct template *template = store_template(s, svc->o.id, svc->template_version);

	if (template)
		controller_template_group(s, template, ret);
	return template != NULL;
}
