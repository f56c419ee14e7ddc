/*
 * The labels that a scoped token may set.
 *
 * Labels that begin with "shoal." configure features, so they are denied unless their row in
 * model/value/labels.def allows them. Other labels are free, unless they claim an identity.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/access/policy_impl.h"
#include "model/host/task_rights.h"
#include "model/service/affinity.h"
#include "model/service/depends.h"
#include "model/value/labels.h"

#define SWARM_PREFIX "com.docker.swarm."
#define NO_SCOPE (-1) /* for objects that have none of Shoal's labels */

/* A waiting service reports the state of its dependencies, so they must be the token's own. */
static int dependencies_check(struct policy *p, const struct strmap *labels)
{
	struct depends d = {0};
	int rc = depends_read(p->service, &d, p->e);

	for (size_t i = 0; rc == 0 && i < d.n; i++) {
		const struct object *o = store_named(p->store, KIND_SERVICE, d.v[i].service);

		if (o ? !access_owns(p->token, p->store, o)
		      : !access_stack_for_name(p->token, d.v[i].service))
			rc = policy_refuse(p, "[" DEPENDS_LABEL "]",
					   "names a service outside the token's stacks, which only "
					   "an admin may do");
	}
	depends_done(&d);
	return rc;
}

/* A rule reveals where a service runs, and can keep it off nodes. Relative names stay in a stack.
 */
static int affinity_scope_check(struct policy *p, const struct strmap *labels)
{
	struct affinity a = {0};
	int rc = affinity_read(p->service, &a, p->e);

	LIST_EACH (rule, &a)
		if (rc == 0 && !rule->relative)
			rc = policy_refuse(
				p,
				rule->avoid ? "[" AFFINITY_AVOID_LABEL "]"
					    : "[" AFFINITY_WITH_LABEL "]",
				"has a name that begins with \"/\", which only an admin may use");
	affinity_done(&a);
	return rc;
}

static int rights_check(struct policy *p, const struct strmap *labels)
{
	struct task_rights rights;
	int rc = task_rights_read(labels, &rights, p->e);

	if (rc < 0)
		return rc;
	if (rights.privileged)
		rc = policy_need(p, "[" PRIVILEGED_LABEL "]", GRANT_PRIVILEGED, NULL);
	LIST_EACH (d, &rights.devices)
		rc = rc < 0 ? rc : policy_need(p, "[" DEVICES_LABEL "]", GRANT_DEVICE, d->host);
	task_rights_done(&rights);
	return rc;
}

/* The checks of the labels with LABEL_TOKEN_CHECKED. Such a label is denied if it has none. */
static const struct {
	const char *name;
	int (*check)(struct policy *p, const struct strmap *labels);
} value_checks[] = {
	{AFFINITY_AVOID_LABEL, affinity_scope_check},
	{AFFINITY_WITH_LABEL, affinity_scope_check},
	{DEPENDS_LABEL, dependencies_check},
	{DEVICES_LABEL, rights_check},
	{PRIVILEGED_LABEL, rights_check},
};

static int policy_label(struct policy *p, const struct strmap *labels, const char *name, int scope)
{
	const struct label *l = label_find(name);
	enum label_access access = l && (int)l->scope == scope ? l->access : LABEL_ADMIN;

	for (size_t i = 0; access == LABEL_TOKEN_CHECKED && i < ARRAY_LEN(value_checks); i++)
		if (strcmp(name, value_checks[i].name) == 0)
			return value_checks[i].check(p, labels);
	return access == LABEL_TOKEN ? 0 : policy_key_admin_only(p, "", name);
}

static int policy_labels(struct policy *p, const struct strmap *labels, int scope)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < labels->n; i++) {
		const char *name = labels->v[i].key;

		if (strcmp(name, LABEL_STACK) == 0 && strcmp(labels->v[i].value, p->stack) != 0)
			rc = policy_refuse(p, "[" LABEL_STACK "]", "must be %s", p->stack);
		else if (strncmp(name, SWARM_PREFIX, strlen(SWARM_PREFIX)) == 0)
			rc = policy_key_admin_only(p, "", name);
		else if (strncmp(name, LABEL_PREFIX, strlen(LABEL_PREFIX)) == 0)
			rc = policy_label(p, labels, name, scope);
	}
	return rc;
}

int policy_service_labels(struct policy *p, const void *value)
{
	return policy_labels(p, value, LABEL_SCOPE_SERVICE);
}

int policy_container_labels(struct policy *p, const void *value)
{
	return policy_labels(p, value, LABEL_SCOPE_CONTAINER);
}

int policy_secret_labels(struct policy *p, const void *value)
{
	return policy_labels(p, value, LABEL_SCOPE_SECRET);
}

int policy_volume_labels(struct policy *p, const void *value)
{
	return policy_labels(p, value, NO_SCOPE);
}

int policy_network_labels(struct policy *p, const void *value)
{
	return policy_labels(p, value, NO_SCOPE);
}
