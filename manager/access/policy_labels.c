/*
 * The labels that a scoped token may set.
 *
 * Labels that begin with "shoal." configure features (model/value/labels.c), so they are denied
 * until they are listed here. Other labels are free, unless they claim an identity.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/access/policy_impl.h"
#include "model/host/task_rights.h"
#include "model/service/depends.h"

#define SHOAL_PREFIX "shoal."
#define SWARM_PREFIX "com.docker.swarm."

/* Metrics are read inside the task's network namespace, and shoal.publish.* opens no port. */
static const char *const service_labels[] = {"shoal.autoscale.max",
					     "shoal.autoscale.min",
					     "shoal.autoscale.cpu",
					     "shoal.autoscale.memory",
					     "shoal.autoscale.metric",
					     "shoal.autoscale.metric.target",
					     "shoal.autoscale.metric.port",
					     "shoal.autoscale.metric.path",
					     "shoal.autoscale.window",
					     "shoal.autoscale.up-window",
					     "shoal.autoscale.tolerance",
					     "shoal.balance",
					     "shoal.balance.local",
					     "shoal.balance.weight",
					     "shoal.balance.drain",
					     "shoal.cron",
					     "shoal.cron.timezone",
					     "shoal.cron.overlap",
					     "shoal.cron.missed",
					     "shoal.cron.history",
					     DEPENDS_LABEL,
					     "shoal.placement.sticky",
					     "shoal.placement.sticky.reset",
					     "shoal.publish.client",
					     "shoal.publish.on",
					     "shoal.rebalance",
					     "shoal.update.deadline",
					     NULL};
static const char *const container_labels[] = {DEVICES_LABEL, PRIVILEGED_LABEL,
					       "shoal.image-sharing", "shoal.publish.proxy", NULL};
static const char *const secret_labels[] = {SECRET_LABEL_ROTATE, NULL};
static const char *const no_labels[] = {NULL};

static int labels_check(struct policy *p, const struct strmap *labels, const char *const *listed)
{
	LIST_EACH (label, labels) {
		if (strcmp(label->key, LABEL_STACK) == 0 && strcmp(label->value, p->stack) != 0)
			return policy_refuse(p, "[" LABEL_STACK "]", "must be %s", p->stack);
		if (strncmp(label->key, SWARM_PREFIX, strlen(SWARM_PREFIX)) == 0 ||
		    (strncmp(label->key, SHOAL_PREFIX, strlen(SHOAL_PREFIX)) == 0 &&
		     !policy_is_one_of(label->key, listed)))
			return policy_key_admin_only(p, "", label->key);
	}
	return 0;
}

/* A waiting service reports the state of its dependencies, so they must be the token's own. */
static int dependencies_check(struct policy *p)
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

int policy_service_labels(struct policy *p, const void *value)
{
	int rc = labels_check(p, value, service_labels);

	return rc < 0 ? rc : dependencies_check(p);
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

int policy_container_labels(struct policy *p, const void *value)
{
	int rc = labels_check(p, value, container_labels);

	return rc < 0 ? rc : rights_check(p, value);
}

int policy_volume_labels(struct policy *p, const void *value)
{
	return labels_check(p, value, no_labels);
}

int policy_network_labels(struct policy *p, const void *value)
{
	return labels_check(p, value, no_labels);
}

int policy_secret_labels(struct policy *p, const void *value)
{
	return labels_check(p, value, secret_labels);
}
