/*
 * Refuses requests that an older leader would misread. See leader_level.h.
 */
#include "manager/member/leader_level.h"

#include "base/mem.h"
#include "model/service/task_features.h"
#include "model/value/labels.h"
#include "model/wire/frontend.h"
#include "model/wire/stack_request.h"

struct level_check {
	const struct node *leader;
	uint32_t level; /* the leader's */
	struct err *e;
	int rc;
};

static void level_need(struct level_check *x, bool used, uint32_t level, const char *what)
{
	if (used && level > x->level && x->rc == 0)
		x->rc = err_set(x->e, -EINVAL,
				"%s requires a newer version of Shoal than manager %s runs: "
				"upgrade all managers first",
				what, x->leader->o.id);
}

/* The leader keeps tasks off nodes that are too old, so it needs the nodes' level too. */
static void labels_need(struct level_check *x, const struct strmap *labels, enum label_scope scope)
{
	LIST_EACH (entry, labels) {
		const struct label *l = label_find(entry->key);
		auto_free char *what = NULL;

		if (!l || l->scope != scope || !label_is_active(l, labels))
			continue;
		what = xasprintf("the label %s", l->name);
		level_need(x, true, MAX_OF(l->manager_level, l->node_level), what);
	}
}

static void service_need(struct level_check *x, const struct service_spec *spec)
{
	const char *option = task_spec_newer_option(&spec->task);

	labels_need(x, &spec->labels, LABEL_SCOPE_SERVICE);
	if (spec->task.container)
		labels_need(x, &spec->task.container->labels, LABEL_SCOPE_CONTAINER);
	level_need(x, option, FEATURE_TASK_OPTIONS, option);
	level_need(x, true, task_spec_template_level(&spec->task), "this form of template");
	level_need(x, frontend_addresses_name_ports(&spec->labels), FEATURE_PORT_ADDRESSES,
		   "a port in the label " PUBLISH_ON_LABEL);
}

/* A new member of a request needs a line here, unless its operation is as new as it is. */
static void members_need(struct level_check *x, const struct control_request *r)
{
	const int64_t *deadline = r->cluster ? r->cluster->orchestration.progress_deadline : NULL;

	level_need(x, deadline && *deadline, FEATURE_DEPLOYMENTS, "the progress deadline");
	level_need(x, r->ca || r->rotate_unlock_key, FEATURE_KEY_ROTATION,
		   "changing the swarm's CA or unlock key");
	level_need(x, r->oidc && str_is_set(r->oidc->owner_claim), FEATURE_SELF_SERVICE,
		   "an owner claim");
	level_need(x, r->drain_order == DRAIN_ORDER_START_FIRST, FEATURE_SAFE_UPDATES,
		   CONTROL_DRAIN_FEATURE);
	level_need(x, r->stack && r->stack->rollback_on_failure, FEATURE_SAFE_UPDATES,
		   CONTROL_GUARD_FEATURE);
}

int leader_level_check(const struct store *s, const char *leader, const struct control_request *r,
		       const char **ret_warning, struct err *e)
{
	const struct cluster *cluster = store_cluster(s);
	struct level_check x = {.leader = leader ? store_node(s, leader) : NULL, .e = e};

	*ret_warning = NULL;
	if (!cluster || !x.leader)
		return 0;
	x.level = MAX_OF(cluster->feature_level, x.leader->description.feature_level);
	if (x.level >= FEATURE_LEVEL)
		return 0;
	if (r->service)
		service_need(&x, r->service);
	if (r->stack)
		LIST_EACH (spec, &r->stack->content.services)
			service_need(&x, spec);
	if (r->secret)
		labels_need(&x, &r->secret->labels, LABEL_SCOPE_SECRET);
	if (r->node)
		labels_need(&x, &r->node->labels, LABEL_SCOPE_NODE);
	if (r->network)
		labels_need(&x, &r->network->options, LABEL_SCOPE_NETWORK);
	members_need(&x, r);
	if (x.level < FEATURE_SAFE_UPDATES &&
	    (r->to_good || (r->op == CONTROL_STACK_ROLLBACK && r->stack && !r->stack->to_version)))
		*ret_warning = "the leader's version of Shoal knows no last good version, so this "
			       "returns to the previous one, even if that has failed";
	return x.rc;
}
