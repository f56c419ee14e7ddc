/*
 * Finding quotas, and what they require of tasks. See README.md.
 *
 * A stack has at most one quota: the one with its name, or else the longest pattern that matches.
 */
#pragma once

#include "manager/store/store_index.h"
#include "model/service/quota.h"

#define store_quota(s, name) ((const struct quota *)store_get(s, KIND_QUOTA, name))

static inline bool quota_has_totals(const struct quota *q)
{
	return q && (q->spec.tasks || q->spec.nano_cpus || q->spec.memory);
}

/* These return the quota or NULL, and accept NULL. `stack` may be a pattern itself. */
const struct quota *quota_of_stack(const struct store *s, const char *stack);
const struct quota *quota_of_service(const struct store *s, const struct service *svc);
/* Returns whether the quota can apply to a stack that one of `patterns` matches. */
bool quota_concerns(const struct store *s, const struct quota *q, const struct strs *patterns);

/* Iterate over the quota's services, including one-off jobs and those that are being removed. */
void quota_services_start(struct store_search *w, const struct store *s, const struct quota *q);
const struct service *quota_services_next(struct store_search *w, const struct quota *q);

/* Returns whether new tasks may go to the node. `q` may be NULL. */
bool quota_permits_node(const struct quota *q, const struct node *n);
/* Returns -EPERM if the spec lacks a limit that a total needs, or excludes a user namespace. */
int quota_task_spec_check(const struct quota *q, const struct task_spec *spec, struct err *e);
/* Gets the settings that the quota adds to a task. Returns false if there are none. */
bool quota_task_settings(const struct quota *q, const struct task_spec *spec,
			 struct task_quota *ret);
/*
 * Returns how a live task that was assigned before the quota falls short of it, such as "has no
 * user namespace". Returns NULL for any other task.
 */
const char *quota_task_shortfall(const struct store *s, const struct quota *q,
				 const struct task *t);
