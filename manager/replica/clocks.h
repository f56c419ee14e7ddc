/*
 * Combines the managers' wall clocks into one time.
 *
 * The leader writes timestamps into the store, and one wrong clock must not shift them for the
 * whole swarm. These are pure functions over the readings that the other managers last reported;
 * they never read a clock themselves.
 */
#pragma once

#include <stdint.h>

#include "base/limits/swarm/raft.h"

/* This close to the median, a manager's own clock is more precise than the others' readings. */
#define CLOCKS_NEAR_NS 1000000000LL
/* How long a reading stays valid. */
#define CLOCKS_VALID_MS (10 * 60 * 1000)

struct clocks {
	struct {
		uint64_t member; /* Raft ID; 0 if the slot is unused */
		int64_t wall_ns; /* the member's wall clock */
		uint64_t at_ms;  /* our monotonic time when it was received */
	} samples[LIMIT_MANAGERS];
};

/* Records another manager's clock reading, replacing the oldest one if the table is full. */
void clocks_record(struct clocks *c, uint64_t member, int64_t wall_ns, uint64_t mono_ms);
/*
 * Returns `own_ns` if it is within CLOCKS_NEAR_NS of the median clock, and otherwise the median.
 * With an even number of clocks, the current cluster time `swarm_ns` breaks the tie; two managers
 * could not otherwise tell whose clock has jumped.
 */
int64_t clocks_time(const struct clocks *c, int64_t own_ns, int64_t swarm_ns, uint64_t mono_ms);
