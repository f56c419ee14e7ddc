/*
 * Makes published ports follow the host's source routing.
 *
 * A host with two uplinks has rules such as "from PUBLIC lookup 100". They miss a published port's
 * packets, which carry a container's address while they are routed. So a connection to PUBLIC that
 * arrives through an interface of table 100, and whose replies would leave through another, gets a
 * connection mark. Rules of ours select table 100 by that mark, for the replies and for the reverse
 * path filter. A host without source rules gets no rules or chains.
 */
#pragma once

#include "net/kernel/drift.h"

/*
 * Checks and repairs our rules against the host's own, in the calling thread's namespace. Without
 * the daemon's `inet` table, no rules are wanted. Returns -E2BIG beyond LIMIT_SOURCE_ROUTES, after
 * handling that many.
 */
int net_source_routes_check(const struct net_host *h, struct net_drift *d, struct err *e);
