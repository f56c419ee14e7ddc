/*
 * Chooses the task for a forwarded connection. task_exec_target.c implements it.
 */
#pragma once

#include "manager/access/access.h"

/*
 * Resolves `ref` as task_exec_target() does. A service's name alone means its running task with the
 * lowest slot. Returns -EACCES unless the token could run a command in the task, and -ESRCH unless
 * the task is running on a node of the swarm.
 */
int task_forward_target(const struct store *store, const struct access_token *token,
			const char *ref, const struct task **ret, struct err *e);
