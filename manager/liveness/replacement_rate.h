/*
 * Limits the rate at which lost nodes have their tasks replaced.
 *
 * Many nodes rarely fail at once for good. More often a switch restarts, or the managers are at
 * fault. Replacing all their tasks would then stop healthy ones, and overload the remaining nodes.
 * Kubernetes limits its evictions for the same reason (--node-eviction-rate).
 *
 * This is a token bucket that holds LIMIT_LOST_AT_ONCE nodes, and gains one every
 * LIMIT_REPLACE_BEATS heartbeat periods. In a large swarm, both numbers of nodes are one in
 * LIMIT_REPLACE_SHARE.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct replacement_rate {
	uint64_t full_us; /* the monotonic time at which the bucket is full again */
};

/* Takes a token for one node of a swarm of `nodes`. Returns false if there is none. */
bool replacement_rate_take(struct replacement_rate *r, uint64_t now_ms, uint64_t beat_ms,
			   size_t nodes);
