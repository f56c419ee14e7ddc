/*
 * Repeatable random input for unit tests. The seed is fixed unless SHOAL_SEED sets another.
 */
#pragma once

#include "unit/test.h"

#include <inttypes.h>

/* Returns SHOAL_SEED, or 1 if it is unset. Prints the seed so that a failure can be repeated. */
static inline uint64_t test_seed(void)
{
	const char *text = getenv("SHOAL_SEED");
	uint64_t seed = 1;
	char *end;

	if (text && *text) {
		seed = strtoull(text, &end, 10);
		if (*end)
			fail_msg("SHOAL_SEED must be a number, not \"%s\"", text);
	}
	print_message("repeat with SHOAL_SEED=%" PRIu64 "\n", seed);
	return seed;
}

/* Fills `p` with pseudo-random bytes (SplitMix64) and advances `state`, which starts as a seed. */
static inline void seeded_bytes(uint64_t *state, uint8_t *p, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		uint64_t z;

		*state += 0x9e3779b97f4a7c15ULL;
		z = (*state ^ (*state >> 30)) * 0xbf58476d1ce4e5b9ULL;
		z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
		p[i] = (uint8_t)(z >> 56);
	}
}
