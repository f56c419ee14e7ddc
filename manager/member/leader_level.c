/*
 * Refuses requests that an older leader would misread. See leader_level.h.
 */
#include "manager/member/leader_level.h"

#include "base/mem.h"
#include "manager/rules/node_level.h"
#include "manager/rules/repository_check.h"
#include "manager/rules/stack_expiry.h"
#include "model/oidc/provider.h"
#include "model/proxy/acme_dns.h"
#include "model/swarm/service.h"
#include "model/value/backup_labels.h"
#include "model/value/one_off.h"
#include "model/wire/publish_on.h"
#include "model/wire/stack_request.h"

/* A new member of a request needs a line here, unless its operation is as new as it is. */
static void members_need(struct feature_use *u, const struct control_request *r)
{
	const int64_t *deadline = r->cluster ? r->cluster->orchestration.progress_deadline : NULL;

	feature_use_add(u, deadline && *deadline, FEATURE_DEPLOYMENTS, "the progress deadline");
	feature_use_add(u, publish_default(r->cluster), FEATURE_PUBLISH_ON,
			PUBLISH_DEFAULT_FEATURE);
	feature_use_add(u, r->cluster && r->cluster->standby, FEATURE_DATA_DEFAULTS,
			STANDBY_DEFAULT_FEATURE);
	feature_use_add(u, r->clear_labels, FEATURE_SAFE_ACCESS, "removing the swarm's last label");
	feature_use_add(u, r->ca || r->rotate_unlock_key, FEATURE_KEY_ROTATION,
			"changing the swarm's CA or unlock key");
	feature_use_add(u, r->oidc && str_is_set(r->oidc->owner_claim), FEATURE_SELF_SERVICE,
			"an owner claim");
	feature_use_add(u, r->oidc && str_is_set(r->oidc->client_id), FEATURE_SSO,
			"a rule for people");
	feature_use_add(u, r->oidc && oidc_rule_has_new_settings(r->oidc), FEATURE_OIDC_PROVIDERS,
			OIDC_SETTINGS_FEATURE);
	feature_use_add(u, r->proxy && r->proxy->acme.dns.n, FEATURE_DNS_CHALLENGE,
			ACME_DNS_FEATURE);
	feature_use_add(u, r->proxy && (r->proxy->dns_records.n || r->proxy->dns_ttl_s),
			FEATURE_DNS_RECORDS, DNS_RECORDS_FEATURE);
	feature_use_add(u, r->proxy && r->proxy->front.services.n, FEATURE_TRUSTED_TASKS,
			PROXY_SERVICES_FEATURE);
	feature_use_add(u, r->drain_order == DRAIN_ORDER_START_FIRST, FEATURE_SAFE_UPDATES,
			CONTROL_DRAIN_FEATURE);
	feature_use_add(u, r->stack && r->stack->rollback_on_failure, FEATURE_SAFE_UPDATES,
			CONTROL_GUARD_FEATURE);
	feature_use_add(u, r->stack && r->stack->expires, FEATURE_EXPIRY, STACK_EXPIRY_FEATURE);
	feature_use_add(u, r->stack && r->stack->local_services.n, FEATURE_DATA_DEFAULTS,
			"keeping tasks with their directories");
	feature_use_add(u, r->repository && repository_is_append_only(r->repository),
			FEATURE_BACKUP_CHECKS, CHECK_APPEND_ONLY_FEATURE);
	feature_use_add(u, r->op == CONTROL_PERSON_REMOVE, FEATURE_PEOPLE, "removing a person");
	feature_use_add(u, r->op == CONTROL_PERSON_READMIT || r->op == CONTROL_TOKENS_CONFIRM,
			FEATURE_SAFE_ACCESS, "readmitting a person or confirming tokens");
	feature_use_add(u, r->one_off && r->one_off->attached, FEATURE_ATTACHED_RUN,
			ATTACHED_RUN_FEATURE);
	feature_use_add(u, r->kept, FEATURE_KEPT_RESTORE, CONTROL_KEPT_FEATURE);
	feature_use_add(u, r->foreign, FEATURE_RESTORE_FROM, CONTROL_FROM_FEATURE);
}

int leader_level_check(const struct store *s, const char *leader, const struct control_request *r,
		       const char **ret_warning, struct err *e)
{
	const struct cluster *cluster = store_cluster(s);
	const struct node *n = leader ? store_node(s, leader) : NULL;
	/* The leader keeps tasks off nodes that are too old, so it needs the nodes' level too. */
	struct feature_use use = {.of_nodes = true};
	uint32_t level;

	*ret_warning = NULL;
	if (!cluster || !n)
		return 0;
	level = MAX_OF(cluster->feature_level, n->description.feature_level);
	if (level >= FEATURE_LEVEL)
		return 0;
	if (r->service)
		feature_use_add_service(&use, r->service);
	if (r->stack)
		LIST_EACH (spec, &r->stack->content.services)
			feature_use_add_service(&use, spec);
	if (r->secret)
		feature_use_add_labels(&use, &r->secret->labels, LABEL_SCOPE_SECRET);
	if (r->node)
		feature_use_add_labels(&use, &r->node->labels, LABEL_SCOPE_NODE);
	if (r->network)
		feature_use_add_labels(&use, &r->network->options, LABEL_SCOPE_NETWORK);
	members_need(&use, r);
	if (level < FEATURE_SAFE_UPDATES &&
	    (r->to_good || (r->op == CONTROL_STACK_ROLLBACK && r->stack && !r->stack->to_version)))
		*ret_warning = "the leader's version of Shoal knows no last good version, so this "
			       "returns to the previous one, even if that has failed";
	else if (level < FEATURE_DATA_DEFAULTS &&
		 (r->rollback || r->to_version || r->op == CONTROL_STACK_ROLLBACK))
		*ret_warning =
			"the leader runs an older version of Shoal, so this may restore earlier "
			"values of secrets and numbers of replicas too";
	if (use.level <= level)
		return 0;
	return err_set(e, -EINVAL,
		       "%s requires a newer version of Shoal than manager %s runs: upgrade all "
		       "managers first",
		       use.what, n->o.id);
}
