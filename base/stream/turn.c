/*
 * The duration of the current event-loop iteration. See turn.h.
 */
#include "base/stream/turn.h"

#include <time.h>

#include "base/clock.h"

static _Thread_local uint64_t began_ns; /* thread CPU time, or 0 before turn_begin() */

static uint64_t thread_ns(void)
{
	struct timespec t = {0};

	(void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * NS_PER_SEC + (uint64_t)t.tv_nsec;
}

void turn_begin(void)
{
	began_ns = thread_ns();
}

uint64_t turn_spent_ns(void)
{
	return began_ns ? thread_ns() - began_ns : 0;
}
