/*
 * Translates a task and its template into a container create request. The functions are pure.
 */
#pragma once

#include "model/host/container.h"
#include "model/service/placeholder.h"
#include "model/swarm/task.h"

/* What this node's operator allows tasks to do, regardless of what the managers assign. */
struct task_permit {
	bool privileged;
	struct strs devices;
};

/* This node's values for the {{.Node.*}} placeholders. */
struct task_node {
	const char *id;
	const char *hostname;
	const char *os, *architecture;    /* for {{.Node.Platform.*}} */
	const struct task_permit *permit; /* NULL permits nothing */
};

/*
 * Returns -EPERM, with a message that names it, if the task needs something that is not permitted.
 */
int task_permit_check(const struct template *tpl, const struct task_permit *permit, struct err *e);
/*
 * Fills the zeroed `ret`, which the caller frees with container_create_done(). Returns -EINVAL if a
 * placeholder cannot be expanded, or -EPERM as task_permit_check() does.
 */
int task_container_make(const struct task *t, const struct template *tpl,
			const struct task_node *node, struct container_create *ret, struct err *e);
/* Returns the values of the task's placeholders on this node. They point into the arguments. */
struct placeholders task_placeholders(const struct task *t, const struct template *tpl,
				      const struct task_node *node);
