/*
 * Detects that this manager is too busy to hear from its agents in time.
 *
 * A manager is "behind" while its timers fire late, or while connections or sessions wait for their
 * turn. It is "overloaded" once it has been behind for so long that agents give up on it. Their
 * silence then says nothing about them.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct overload_watch {
	uint64_t sampled_ms; /* the time of the latest sample; 0 before the first */
	uint64_t behind_ms;  /* the time spent behind, less half of the time spent otherwise */
};

/*
 * Takes a sample, and returns whether the manager is overloaded. Call it from a timer that is set
 * to `period_ms`. `queued` says whether connections or sessions are waiting.
 */
bool overload_sample(struct overload_watch *w, uint64_t now_ms, uint64_t period_ms, bool queued);
