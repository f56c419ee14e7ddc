/*
 * Turns a task and its template into the container that the engine is asked for. Pure. Called by
 * agent/worker/runner_engine.c.
 */
#pragma once

#include "model/host/container.h"
#include "model/swarm/service.h"
#include "model/swarm/task.h"

/* What this node's operator permits tasks to do, whatever the managers say. */
struct task_permit {
	bool privileged;
	struct strs devices;
};

/* What {{.Node.…}} stands for in a template on this node. */
struct task_node {
	const char *id;
	const char *hostname;
	const char *os, *architecture;    /* of {{.Node.Platform.…}} */
	const struct task_permit *permit; /* NULL: nothing */
};

/* Whether the node permits what the task asks for. -EPERM names what it does not permit. */
int task_permit_check(const struct template *tpl, const struct task_permit *permit, struct err *e);
/*
 * Fills the zeroed `ret`; free it with container_create_done(). -EINVAL for a template text that
 * cannot be expanded, -EPERM for what the node does not permit.
 */
int task_container_make(const struct task *t, const struct template *tpl,
			const struct task_node *node, struct container_create *ret, struct err *e);
/*
 * Appends the task's value of ".Service.ID" and the like. -EINVAL if there is no such name,
 * -EMSGSIZE beyond the buffer's bound.
 */
int task_template_value(const char *name, size_t n, const struct task *t,
			const struct template *tpl, const struct task_node *node, struct buf *ret);
/* Expands the placeholders of `text` that placeholders_check() knows. Free `*ret`. */
int task_template_expand(const char *text, const struct task *t, const struct template *tpl,
			 const struct task_node *node, char **ret, struct err *e);
