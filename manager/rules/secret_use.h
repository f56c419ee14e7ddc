/*
 * Which secrets and configs a node may receive.
 *
 * A node gets only those that are used by a task it has to run. The dispatcher enforces this, and
 * the simulator checks it.
 */
#pragma once

#include "manager/store/store.h"
#include "model/swarm/task.h"

/* Returns true if the node's agent should know the task, from its assignment until its deletion. */
bool task_is_for(const struct task *t, const char *node);
/* Calls `use` with the ID of each secret and config that the task currently needs on the node. */
void secrets_of_task(const struct store *s, const struct task *t, const char *node,
		     void (*use)(void *arg, const char *id), void *arg);
/*
 * Returns true if a task on the node needs the secret or config. Check this just before sending it,
 * because the task may have exited.
 */
bool secret_is_for(const struct store *s, const char *node, const char *id);
