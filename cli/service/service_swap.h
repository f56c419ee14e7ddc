/*
 * The flags --memory-swap and --memory-swappiness of a service.
 */
#pragma once

#include "cli/cli.h"
#include "model/swarm/service.h"

/*
 * Applies the flags that were given. Returns -EINVAL for a malformed value, -ENOSYS if the daemon
 * is too old and would ignore them, or the error of the request for its version.
 */
int service_swap(struct cli *c, const struct flags *f, struct task_spec *t, struct err *e);
