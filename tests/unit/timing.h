/*
 * Time in unit tests.
 *
 * Tests share the CPUs with other programs, so they assert no upper bound on wall time. They wait
 * for an event until TEST_DEADLINE_MS, measure CPU time, or report a latency to check_latency().
 */
#pragma once

#include "unit/test.h"

#include <inttypes.h>
#include <time.h>

/* How long a test waits for an event that must happen. It only detects a hang. */
#define TEST_DEADLINE_MS 30000

/* Returns the CPU time that the calling thread has used, in milliseconds. */
static inline uint64_t thread_cpu_ms(void)
{
	struct timespec t = {0};

	(void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/*
 * Prints a measured wall time with its limit. Fails the test above the limit only if
 * SHOAL_CHECK_LATENCY is set, as `bench/run latency` does. `name` is the figure's name there.
 */
static inline void check_latency(const char *name, uint64_t ms, uint64_t limit_ms)
{
	const char *enforce = getenv("SHOAL_CHECK_LATENCY");

	print_message("latency: %s %" PRIu64 " ms, limit %" PRIu64 " ms\n", name, ms, limit_ms);
	if (enforce && *enforce && ms > limit_ms)
		fail_msg("%s took %" PRIu64 " ms; the limit is %" PRIu64 " ms", name, ms, limit_ms);
}
