/*
 * Checking changes of services against quotas. See README.md.
 *
 * A service requests the size of its tasks, times the number that should run at once. The checks
 * return 0 or -EPERM, and those for a batch look at its changes from index `from` on.
 */
#pragma once

#include "manager/quota/quota.h"

/* Returns what the quota's services request in total. */
struct quota_amount quota_requested(const struct store *s, const struct quota *q);
/*
 * Returns how many replicas the autoscaler may add, or UINT64_MAX without a quota. It leaves a
 * spare task if any of the quota's services has canaries or the order start-first.
 */
uint64_t quota_spare_replicas(const struct store *s, const struct service *svc);

/* Checks the specs of the services that get new tasks. `warnings` may be NULL. */
int quota_specs_check(const struct store *s, const struct changes *batch, size_t from,
		      struct strs *warnings, struct err *e);
/*
 * Checks the totals that the batch increases. To make it fit, it adds changes that take back
 * replicas which the autoscaler has added in the same stacks. Discard the batch after an error.
 */
int quota_totals_admit(const struct store *s, struct changes *batch, size_t from, int64_t now_ns,
		       struct strs *warnings, struct err *e);
/* Makes both checks for an automatic rollback. The service must have a previous spec. */
int quota_rollback_check(const struct store *s, const struct service *svc, struct err *e);
