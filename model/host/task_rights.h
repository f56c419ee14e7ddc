/*
 * Privileged mode and host devices for tasks.
 *
 * The service spec has no fields for these, so container labels request them. The labels are part
 * of the task template, and changing them replaces the tasks. Each node's operator decides what is
 * allowed there. The managers validate the labels, the scheduler picks a node that allows them, and
 * the agent checks again.
 */
#pragma once

#include "model/host/container.h"
#include "model/swarm/task_spec.h"

struct task_rights {
	bool privileged;
	LIST_OF(struct device_mapping) devices;
};

/* Parses the labels. Returns 0 or -EINVAL. On success, free `ret` with task_rights_done(). */
int task_rights_read(const struct strmap *labels, struct task_rights *ret, struct err *e);
void task_rights_done(struct task_rights *r);
/*
 * Parses "HOST[:CONTAINER][:rwm]" into the zeroed `ret`, which the caller frees even on failure.
 * Returns 0 or -EINVAL.
 */
int device_mapping_parse(const char *text, struct device_mapping *ret, struct err *e);
/* Validates the paths and permissions. Returns 0 or -EINVAL. */
int device_mapping_check(const struct device_mapping *d, struct err *e);
/*
 * Returns the first requested device that is not in `paths`, or NULL if there is none. A node that
 * allows privileged tasks (`privileged`) allows every device.
 */
const char *task_rights_device_missing(const struct task_rights *r, bool privileged,
				       const struct strs *paths);
