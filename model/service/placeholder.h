/*
 * Templates in a task specification, and the values of their placeholders, such as .Task.Slot.
 *
 * The agent expands them when it creates a container. The managers validate them, and expand them
 * too, to predict a task's hostname and a slot's volumes. All use this resolver, so they agree.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "model/swarm/node.h"
#include "model/swarm/task.h"

/* The values of the placeholders. Nothing is owned. */
struct placeholders {
	const char *service_name;
	const struct strmap *service_labels;
	uint64_t slot;
	/* If it is NULL, the names that differ between the tasks of a slot are unknown. */
	const struct task *task;
	/* If `node_id` is NULL, the names that begin with .Node are unknown. */
	const char *node_id, *hostname, *os, *architecture;
	/* If it is set, placeholders_expand() also subtracts its work from these steps. */
	size_t *steps;
};

/* Returns the values for a task, with only the ID of its node. */
struct placeholders placeholders_of_task(const struct task *t, const struct template *tpl);
/* Takes the node's values from its description. Does nothing if `n` is NULL. */
void placeholders_set_node(struct placeholders *p, const struct node *n);

/* Returns a new value for a name such as ".Task.Slot", or NULL if it is unknown. */
json_t *placeholder_value(const struct placeholders *p, const char *name);
/*
 * Expands a variable, or a volume's label or option, and subtracts the work from `*steps`. Returns
 * 0 or -EINVAL. The caller frees `*ret`.
 */
int placeholders_expand_value(const char *text, const struct placeholders *p, size_t *steps,
			      char **ret, struct err *e);
/*
 * Does the same for a hostname, or a mount's source or target. Managers expand these for each task,
 * so they get few steps. A template cannot put control characters into them.
 */
int placeholders_expand(const char *text, const struct placeholders *p, char **ret, struct err *e);
/* These check that `text` is well-formed and uses only known names. They return 0 or -EINVAL. */
int placeholders_check_value(const char *text, size_t *steps, struct err *e);
int placeholders_check(const char *text, struct err *e);
/* Like those, but does not run the template. */
int placeholders_check_syntax(const char *text, struct err *e);
/* Returns whether the result can depend on the service's labels. `text` may be NULL. */
bool placeholders_use_labels(const char *text);
