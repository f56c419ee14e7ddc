/*
 * An election timeout that adapts to a starved host.
 *
 * A short timeout gives a fast failover, but on a host that stalls the daemon for longer than that,
 * followers keep giving up on a live leader and the leader keeps stepping down. Each member
 * therefore measures how late its own ticks are, and keeps its timeout at a multiple of that.
 *
 * Only stalls that recur count, so one pause of a virtual machine does not delay the next failover.
 * Other members' delays do not count either: if only the leader is starved, it should be replaced.
 * Raft's safety does not depend on the timeout (§5.6).
 */
#pragma once

#include <stdint.h>

#define RAFT_STALL_FACTOR 4           /* the timeout, in stalls */
#define RAFT_STALL_HALF_LIFE_MS 15000 /* how fast past stalls are forgotten */

/* Initialise by zeroing it. */
struct raft_timeout {
	unsigned longest_ms, second_ms; /* the two longest recent stalls */
	uint64_t halved_ms;             /* when they were last halved */
};

/*
 * Records a tick that came `stall_ms` late, and returns the timeout to use. It is never less than
 * `configured_ms`, and is not raised above LIMIT_ELECTION_MS.
 */
unsigned raft_timeout_update(struct raft_timeout *t, unsigned configured_ms, uint64_t stall_ms,
			     uint64_t now_ms);
