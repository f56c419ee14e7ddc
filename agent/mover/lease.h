/*
 * The writer lease (docs/design/volumes.md): its holder, lease_hold.c, and its granter,
 * lease_grant.c.
 */
#pragma once

#include "agent/mover/activity.h"

/* All frames are empty. The holder has one request outstanding at most. */
enum {
	LEASE_FRAME_REQUEST = ACTIVITY_FRAME_ORDER + 1,
	LEASE_FRAME_GRANT,
	LEASE_FRAME_SHUTDOWN, /* precedes each request while the holder's host shuts down */
	LEASE_FRAME_RETURN,   /* likewise, once the last copy is complete; no grant follows */
};

extern const struct activity_action lease_hold_action, lease_grant_action;

/*
 * Returns the milliseconds until no grant of `x->order.lease` can let a container write, or 0 if
 * the order has none. Call it again after that time, until it returns 0.
 */
uint64_t lease_remaining_ms(const struct activity *x);

/* Raises the activity's `result.shutdown`, and has it stored. Returns whether it has changed. */
bool lease_shutdown_raise(struct activity *x, enum lease_shutdown shutdown);
/* Records that the host of an active granter shuts down. */
void lease_grant_shutdown(struct activity *x);
/* Announces the host's shutdown for an active holder. Returns whether both have stored it. */
bool lease_hold_announce(struct activity *x);
/* Returns an active holder's lease. No writer may run or start, and the standby has all writes. */
void lease_hold_return(struct activity *x);
