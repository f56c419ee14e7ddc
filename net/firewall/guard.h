/*
 * Records that this daemon enabled IP forwarding in a network namespace.
 *
 * The forward guard (net_host.forward_guard) must then be kept, but someone may flush all rules
 * while no daemon is running. So the fact is stored in a file in net_host.netns_dir. Internal to
 * net.
 */
#pragma once

#include "net/kernel/host.h"

/* Set, clear and test the record for the calling thread's namespace. Write errors are ignored. */
void guard_keep(const struct net_host *h, uint8_t family);
void guard_forget(const struct net_host *h);
bool guard_is_kept(const struct net_host *h, uint8_t family);
