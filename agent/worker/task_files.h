/*
 * Builds the files for a task's secrets and configs, and expands their templates.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/worker/task_container.h"
#include "agent/worker/vault.h"
#include "model/swarm/secret.h"

/* Returns whether the task has any secrets or configs. */
bool task_has_files(const struct template *tpl);
/*
 * Sets *ret to the files, or to NULL if there are none. Free them with engine_files_free(). Returns
 * -ENOKEY if one has not arrived from a manager yet, or -EINVAL if a template cannot be expanded.
 * Messages never quote the contents, except for a name that a template refers to.
 */
int task_files_make(const struct task *t, const struct template *tpl, const struct task_node *node,
		    const struct vault *vault, struct engine_files **ret, struct err *e);
