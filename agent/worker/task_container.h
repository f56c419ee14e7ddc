/*
 * Translates a task and its template into a container create request. The functions are pure.
 */
#pragma once

#include "model/host/container.h"
#include "model/swarm/service.h"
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
/*
 * Appends the value of a placeholder such as ".Service.ID". Returns -EINVAL for an unknown name, or
 * -EMSGSIZE if the buffer is full.
 */
int task_template_value(const char *name, size_t n, const struct task *t,
			const struct template *tpl, const struct task_node *node, struct buf *ret);
/* Expands the placeholders in `text` (see placeholders_check()). The caller frees `*ret`. */
int task_template_expand(const char *text, const struct task *t, const struct template *tpl,
			 const struct task_node *node, char **ret, struct err *e);
