/*
 * The mode "container:NAME": a container that lives in the network namespace of another, its
 * owner, and has that one's host name and files. It has no endpoints of its own.
 */
#pragma once

#include "agent/network/state/state.h"

/* Judges a new container of this mode, and ties it to its owner's id. -EINVAL. */
int shared_resolve(struct networks *nets, struct container *c, struct err *e);
