/*
 * Remembers for the life of a network namespace that IP forwarding is on there because of this
 * daemon, beside the overlays' namespaces: somebody may remove the guard with all other rules
 * (net_host.forward_guard) while no daemon runs. Internal to net.
 */
#pragma once

#include "net/kernel/host.h"

/* All in the thread's namespace. What cannot be written is not remembered. */
void guard_keep(const struct net_host *h, uint8_t family);
void guard_forget(const struct net_host *h);
bool guard_is_kept(const struct net_host *h, uint8_t family);
