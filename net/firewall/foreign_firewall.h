/*
 * Other firewalls of the host: an accept in Shoal's own table lets nothing through that a chain of
 * another one drops, so what Shoal's bridges forward is accepted where those look for it.
 * Called by the agent before it makes its first bridge.
 */
#pragma once

#include <stddef.h>

#include "net/kernel/host.h"

/*
 * Puts an accept for all of Shoal's bridges before the rules of iptables' FORWARD chains, where
 * Docker and ufw drop, unless it is there. By the host's own
 * iptables, which knows in which of its two tables the host keeps its rules. 0 also where there is
 * none.
 */
int net_foreign_iptables(const struct net_host *h, struct err *e);

/*
 * The same for firewalld, where its nftables table is in this host's namespace: puts these devices
 * into its zone `trusted` (as docker does with one of its own that accepts as well) unless they are
 * in any. Until firewalld ends: see net_rules_seen.firewalld. By its own program, up to
 * FIREWALLD_TIMEOUT_S seconds.
 */
int net_foreign_firewalld(const struct net_host *h, const char *const *devices, size_t n,
			  struct err *e);
