/*
 * A task without a health check would get connections a few milliseconds after its start, before
 * most programs listen. So while other tasks serve its published ports, it counts as starting until
 * it listens on one of them (container.awaits_listener). The kernel has no event for that, hence
 * looks that get rarer. Called by mesh.c and balancer_tick.c.
 */
#pragma once

#include "agent/network/state/state.h"

/* The container has started or ended, or its health has changed. */
void mesh_await_begin(struct networks *nets, struct container *c);
/* box->look_ms has come. */
void mesh_await_look(struct net_sandbox *sandbox);
