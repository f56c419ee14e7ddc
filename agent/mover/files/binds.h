/*
 * Checking in advance that a task's bind mounts would succeed on this host.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns an error if a source that the task needs is missing or does not respond. It blocks. */
int bind_sources_check(const struct template *t, struct err *e);
