/*
 * Resource limits that the host cannot apply.
 *
 * As in dockerd, they are discarded with a warning, so that one specification runs on every node.
 * That happens when a container is created or updated. It happens again, to a copy, at each start,
 * because the host may have been rebooted with other controllers.
 */
#pragma once

#include "agent/engine/engine_probe.h"
#include "model/host/container.h"

/* Refuses NanoCpus on a host without CPU quotas, which dockerd does not discard either. */
int container_limits_check(const struct host_cgroups *c, const struct host_config *h,
			   struct err *e);
/* Removes the limits that `c` lacks from `h`. Appends Docker's warnings unless that is NULL. */
void container_limits_discard(const struct host_cgroups *c, struct host_config *h,
			      struct strs *warnings);
