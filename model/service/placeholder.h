/*
 * Placeholders such as "{{.Task.Slot}}" in a task specification.
 *
 * The agent expands them when it creates a container. The managers validate them, and expand them
 * too, to predict a task's hostname and a slot's volumes. All use this resolver, so they agree.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "model/swarm/node.h"
#include "model/swarm/task.h"

#define PLACEHOLDER_LABELS ".Service.Labels"

/* The values of the placeholders. Nothing is owned. */
struct placeholders {
	const char *service_name;
	const struct strmap *service_labels;
	uint64_t slot;
	/* If it is NULL, the names that differ between the tasks of a slot are unknown. */
	const struct task *task;
	/* If `node_id` is NULL, the names that begin with .Node are unknown. */
	const char *node_id, *hostname, *os, *architecture;
};

/* Returns the values for a task, with only the ID of its node. */
struct placeholders placeholders_of_task(const struct task *t, const struct template *tpl);
/* Takes the node's values from its description. Does nothing if `n` is NULL. */
void placeholders_set_node(struct placeholders *p, const struct node *n);

/* Appends the value of a name such as ".Task.Slot". Returns 0, -EMSGSIZE, or -EINVAL if unknown. */
int placeholder_value(const struct placeholders *p, const char *name, struct buf *ret);
/* Expands the placeholders in `text`. Returns 0 or -EINVAL. The caller frees `*ret`. */
int placeholders_expand(const char *text, const struct placeholders *p, char **ret, struct err *e);
/* Checks that `text` is well-formed and uses only known names. Returns 0 or -EINVAL. */
int placeholders_check(const char *text, struct err *e);
