/*
 * An election timeout that adapts to observed delays.
 *
 * A short timeout gives a fast failover, but on hosts that stall the daemon for longer than that,
 * followers keep giving up on a live leader and the leader keeps stepping down. Each member
 * therefore keeps its timeout at a multiple of the stalls that it observes; raft_timer.c says
 * which.
 *
 * Only stalls that recur count, so one pause of a virtual machine does not delay the next failover.
 * Raft's safety does not depend on the timeout (§5.6).
 */
#pragma once

#include <stdint.h>

#define RAFT_STALL_FACTOR 4           /* the timeout, in stalls */
#define RAFT_STALL_HALF_LIFE_MS 30000 /* how fast past stalls are forgotten */

/* Initialise by zeroing it. */
struct raft_timeout {
	unsigned longest_ms, second_ms; /* the two longest recent stalls */
	uint64_t longest_end_ms;        /* when the longest ended */
	uint64_t halved_ms;             /* when they were last halved */
};

/*
 * Records a stall that has just ended, and returns the timeout to use. It is never less than
 * `configured_ms`, and is not raised above LIMIT_ELECTION_MS. Stalls that overlap in time are
 * observations of the same one.
 */
unsigned raft_timeout_update(struct raft_timeout *t, unsigned configured_ms, uint64_t stall_ms,
			     uint64_t now_ms);
