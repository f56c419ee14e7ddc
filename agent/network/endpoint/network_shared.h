/*
 * The network mode "container:NAME".
 *
 * Such a container runs in the network namespace of another container, its owner, and shares the
 * owner's host name and network files. It has no endpoints of its own.
 */
#pragma once

#include "agent/network/state/state.h"

/* Validates a new container in this mode and binds it to its owner's ID. Returns 0 or -EINVAL. */
int shared_resolve(struct networks *nets, struct container *c, struct err *e);
/* Finds the container that owns the network of container `ref`. Returns 0 or -ESRCH. */
int shared_owner_find(struct engine *engine, const char *ref, struct container **ret,
		      struct err *e);
