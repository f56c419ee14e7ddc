/*
 * The writer lease (docs/design/volumes.md): its holder, lease_hold.c, and its granter,
 * lease_grant.c.
 */
#pragma once

#include "agent/mover/errand.h"

/* Both frames are empty. The holder has one request outstanding at most. */
enum { LEASE_FRAME_REQUEST = ERRAND_FRAME_ORDER + 1, LEASE_FRAME_GRANT };

extern const struct errand_action lease_hold_action, lease_grant_action;

/*
 * Returns the milliseconds until no grant of `x->order.lease` can let a container write, or 0 if
 * the order has none. Call it again after that time, until it returns 0.
 */
uint64_t lease_remaining_ms(const struct errand *x);
