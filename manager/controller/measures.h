/*
 * The latest load measurements of each task, with their arrival times.
 *
 * They exist only in the leader's memory, so a new leader starts with none. The replica adds the
 * agents' reports, and the autoscaler reads them.
 */
#pragma once

#include "base/id.h"
#include "base/limits/ids.h"
#include "base/limits/swarm/autoscale.h"
#include "manager/store/idset.h"
#include "model/value/autoscale.h"

struct measure {
	int64_t at_ns;
	bool has[AUTOSCALE_KINDS];
	int64_t value[AUTOSCALE_KINDS]; /* from 0 to LIMIT_METRIC_VALUE */
	char error[];                   /* at most LIMIT_AUTOSCALE_ERROR characters */
};

struct measures {
	struct idset tasks; /* each points to its struct measure; the oldest comes first */
};

/* Replaces the task's measurements. Values that are out of range count as missing. */
void measures_put(struct measures *m, const struct task_load *l, int64_t now_ns);
/* Returns the task's measurements, or NULL if there are none or they are stale. */
const struct measure *measures_get(const struct measures *m, const char *task, int64_t now_ns);
void measures_clear(struct measures *m);
