/*
 * Features that every node must understand, workers included.
 */
#pragma once

#include "manager/store/store.h"

/* Returns -EINVAL, and names the nodes, if any is below the feature level that `what` needs. */
int nodes_level_check(const struct store *view, uint32_t level, const char *what, struct err *e);
/*
 * Returns -EINVAL if a node of this level must stay out, because a service has a network policy.
 * Such a node would neither filter its tasks nor keep them from forging addresses.
 */
int node_policy_level_check(const struct store *view, uint32_t level, struct err *e);
/*
 * Checks the level of the service labels that `spec` activates. Those that the stored service has
 * already pass, so that an old node that joins does not block its updates.
 */
int nodes_labels_check(const struct store *view, const char *service,
		       const struct service_spec *spec, struct err *e);
