/*
 * The name that `exec` and `cp` take: a container of this host, or a task on any node.
 */
#pragma once

#include "cli/cli.h"

enum target_kind { TARGET_CONTAINER, TARGET_TASK };

/* Sends a command's first request, and fails as call_send() does. */
typedef int target_attempt(enum target_kind kind, void *arg, struct err *e);

/*
 * Calls `attempt` for a container, and then for a task if the container is missing or forbidden,
 * and `name` is a service's or could be SERVICE.SLOT. A service's name comes before the prefix of a
 * container's ID, and a deploy token tries only the task. Returns the result of the last attempt.
 */
int target_open(struct cli *c, const char *name, target_attempt *attempt, void *arg, struct err *e);
