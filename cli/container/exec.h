/*
 * The part of `exec` that `service run` shares.
 */
#pragma once

#include "cli/container/attached.h"

/*
 * Attaches to the command of a task that waits for its client, and thereby starts it. `a->c`,
 * `a->tty` and `a->interrupt` must be set. The caller frees `*ret_id`, which `a` borrows, and calls
 * attached_close() even after a failure.
 */
int exec_attach_task(struct attached *a, const char *task, char **ret_id, struct err *e);
