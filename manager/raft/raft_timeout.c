/*
 * The adaptive election timeout; see raft_timeout.h.
 */
#include "manager/raft/raft_timeout.h"

#include "base/limits/swarm/raft.h"
#include "base/mem.h"

unsigned raft_timeout_update(struct raft_timeout *t, unsigned configured_ms, uint64_t stall_ms,
			     uint64_t now_ms)
{
	unsigned stall =
		(unsigned)MIN_OF(stall_ms, (uint64_t)LIMIT_ELECTION_MS / RAFT_STALL_FACTOR);
	unsigned recurring;

	if (now_ms - t->halved_ms >= RAFT_STALL_HALF_LIFE_MS) {
		t->longest_ms /= 2;
		t->second_ms /= 2;
		t->halved_ms = now_ms;
	}
	recurring = stall_ms > now_ms - t->longest_end_ms ? 0 : MIN_OF(stall, t->longest_ms);
	t->second_ms = MAX_OF(t->second_ms, recurring);
	if (stall > t->longest_ms) {
		t->longest_ms = stall;
		t->longest_end_ms = now_ms;
	}
	return MAX_OF(configured_ms, RAFT_STALL_FACTOR * t->second_ms);
}
