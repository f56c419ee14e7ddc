/*
 * Applies user-requested sysctls in a container's network namespace.
 *
 * The agent calls this after it has created the interface that they refer to.
 */
#pragma once

#include "base/table/table.h"

/* The keys are paths relative to /proc/sys/net. Returns -EINVAL for one that does not exist. */
int net_sysctls_set(int netns_fd, const struct strmap *sysctls, struct err *e);
