/*
 * What time it is, by the clocks of all managers: the leader writes it into the store, and one
 * clock that is wrong must not shift it for everybody. Pure functions over what the others said
 * last; no clock of its own. Called by the replica.
 */
#pragma once

#include <stdint.h>

#include "base/limits/raft.h"

/* How far the time may be from the middle one of the managers' clocks. */
#define CLOCKS_NEAR_NS (10 * 1000000000LL)
/* How long a clock counts that is not heard of again. */
#define CLOCKS_HEARD_MS (10 * 60 * 1000)

struct clocks {
	struct {
		uint64_t member; /* of the raft group; 0: free */
		int64_t wall_ns; /* its clock, */
		uint64_t at_ms;  /* at this time of our monotonic one */
	} heard[LIMIT_MANAGERS];
};

void clocks_hear(struct clocks *c, uint64_t member, int64_t wall_ns, uint64_t mono_ms);
/*
 * This manager's own clock where it is near the middle of all, else what is nearest to it there.
 * Of an even number the swarm's time as it went on so far, `swarm_ns`, decides: with two managers
 * one cannot know else whose clock has jumped.
 */
int64_t clocks_time(const struct clocks *c, int64_t own_ns, int64_t swarm_ns, uint64_t mono_ms);
