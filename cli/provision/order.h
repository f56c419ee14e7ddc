/*
 * The order of an upgrade, and when a node may restart.
 *
 * Managers come before workers, because a manager must understand what its agents send. The leader
 * is the last manager, so that the swarm has one election instead of several. These functions do no
 * I/O.
 */
#pragma once

#include "cli/provision/provision.h"

/* Returns the node to upgrade next among the keys of `pending`, or NULL if none exists. */
const struct node *order_next(const struct provision *p, const struct strmap *pending);
/*
 * Returns -EINPROGRESS unless every node in `selected` is healthy, and the swarm keeps its quorum
 * while `next` restarts. One or two managers cannot keep it, and only have to be healthy. `next`
 * may be NULL.
 */
int order_check_safe(const struct provision *p, const struct strs *selected,
		     const struct node *next, struct err *e);
/* Returns whether the swarm has so few managers that the restart of any of them ends the quorum. */
bool order_quorum_is_fragile(const struct provision *p);
