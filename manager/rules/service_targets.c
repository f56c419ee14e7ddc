/*
 * Keeping the old target ports for tasks that an update has not replaced yet.
 */
#include "manager/rules/service_targets.h"

#include "base/limits/balancer.h"
#include "manager/rules/service_spec.h"
#include "model/wire/frontend.h"

static void template_keep(struct service *s, const struct service *old, const struct template *t,
			  size_t *room)
{
	const struct kept_targets *before;
	struct kept_targets kept = {0};

	if (!t || service_template_fit(s, t) != TEMPLATE_DIFFERS)
		return;
	before = frontend_kept(old, t->template_version);
	kept.template_version = t->template_version;
	LIST_EACH (p, &s->spec.endpoint->ports) {
		const struct port_config *had =
			frontend_port_find(before->ports.v, before->ports.n, p);

		if (!had)
			had = frontend_port_find(old->endpoint.ports.v, old->endpoint.ports.n, p);
		if (had && had->target != p->target && kept.ports.n < *room)
			*LIST_ADD(&kept.ports) = (struct port_config){.protocol = p->protocol,
								      .published = p->published,
								      .target = had->target};
	}
	*room -= kept.ports.n;
	if (kept.ports.n)
		*LIST_ADD(&s->kept) = kept;
}

void service_targets_change(struct service *s, const struct store *view)
{
	const struct service *old = store_service(view, s->o.id);
	const struct endpoint_spec *asked = s->spec.endpoint;
	size_t room = LIMIT_KEPT_TARGETS;
	const struct template *t;
	struct store_walk w;

	while (s->kept.n)
		table_done(&kept_targets_table, &s->kept.v[--s->kept.n]);
	free(TAKE_PTR(s->kept.v));
	if (!old || !asked || !old->spec.endpoint ||
	    (!old->kept.n && table_equal(&endpoint_spec_table, asked, old->spec.endpoint)))
		return;
	/*
	 * Space is limited, so start with the latest template. Most others have only exited tasks.
	 */
	template_keep(s, old, store_template(view, s->o.id, old->template_version), &room);
	for (store_walk_service_templates(&w, view, s->o.id); (t = store_walk_next(&w));)
		if (t->template_version != old->template_version)
			template_keep(s, old, t, &room);
	/* The allocator would do this one write later, which is too late for a rollback. */
	LIST_EACH (p, &s->endpoint.ports) {
		const struct port_config *now =
			frontend_port_find(asked->ports.v, asked->ports.n, p);

		if (now)
			p->target = now->target;
	}
}
