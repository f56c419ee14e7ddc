/*
 * Turns a task's secrets and configs into the files of its container, and expands their templates.
 * Called by agent/worker/runner_engine.c.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/worker/task_container.h"
#include "agent/worker/vault.h"
#include "model/swarm/secret.h"

/* Whether the task has secrets or configs at all. */
bool task_has_files(const struct template *tpl);
/*
 * The files, or NULL if there are none; free them with engine_files_free(). -ENOKEY: one has not
 * come from a manager yet. -EINVAL: a template cannot be expanded. Messages quote nothing of the
 * contents but the name that a template asks for.
 */
int task_files_make(const struct task *t, const struct template *tpl, const struct task_node *node,
		    const struct vault *vault, struct engine_files **ret, struct err *e);
