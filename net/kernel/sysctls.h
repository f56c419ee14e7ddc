/*
 * Sysctls that a user has asked for in a container's network namespace. Called by the agent, once
 * the interface that they are about exists.
 */
#pragma once

#include "base/table/table.h"

/* The keys are paths below /proc/sys/net. -EINVAL: the kernel has no such one. */
int net_sysctls_set(int netns_fd, const struct strmap *sysctls, struct err *e);
