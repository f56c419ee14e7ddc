/*
 * Delays mesh traffic to a new task until it is listening.
 *
 * A task without a health check would receive connections milliseconds after it starts, before most
 * applications listen. So while other tasks serve its published ports, it counts as starting until
 * it listens on one of them (container.awaits_listener). The kernel has no event for this, so the
 * sockets are polled with backoff.
 */
#pragma once

#include "agent/network/state/state.h"

/* Starts waiting if necessary. Call when the container starts or exits, or its health changes. */
void mesh_await_begin(struct networks *nets, struct container *c);
/* Polls the container's sockets. Call when sandbox->poll_ms is due. */
void mesh_await_poll(struct net_sandbox *sandbox);
