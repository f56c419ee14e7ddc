/*
 * Records that this daemon enabled IP forwarding in a network namespace.
 *
 * The forward guard (net_host.forward_guard) must then be kept, but someone may flush all rules
 * while no daemon is running. So the fact is stored in a file in net_host.netns_dir. Internal to
 * net.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/host.h"

/* Set, clear and test the record for the calling thread's namespace. Write errors are ignored. */
void guard_keep(const struct net_host *h, uint8_t family);
void guard_forget(const struct net_host *h);
bool guard_is_kept(const struct net_host *h, uint8_t family);
/* Clears the record for one family. */
void guard_release(const struct net_host *h, uint8_t family);

/* Appends the conditions of exemptions.h for the recorded families. Runs iptables. */
void guard_exemptions(const struct net_host *h, struct strs *ret);

/*
 * Store and return the names of the interfaces whose accept_ra was raised for forwarding, one per
 * line. The caller frees the text, which is NULL if there is none.
 */
void guard_routers_keep(const struct net_host *h, const char *names);
char *guard_routers(const struct net_host *h);
