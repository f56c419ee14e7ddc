/*
 * The duration of the current event-loop iteration. See turn.h.
 */
#include "base/stream/turn.h"

#include <time.h>

#include "base/clock.h"

static _Thread_local uint64_t began_ns;       /* thread CPU time, or 0 before turn_begin() */
static _Thread_local uint64_t checked_ns;     /* the last reading of that clock */
static _Thread_local int64_t checked_mono_ns; /* the monotonic time of that reading */

static uint64_t thread_ns(void)
{
	struct timespec t = {0};

	(void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * NS_PER_SEC + (uint64_t)t.tv_nsec;
}

uint64_t turn_begin(void)
{
	uint64_t last_ns = began_ns;

	began_ns = checked_ns = thread_ns();
	checked_mono_ns = clock_mono_ns();
	return last_ns ? began_ns - last_ns : 0;
}

/*
 * Reading the thread's clock is a system call, unlike reading the monotonic one. The thread's clock
 * cannot run faster, so it is read only if enough real time has passed.
 */
bool turn_has_spent(uint64_t ns)
{
	int64_t mono_ns = clock_mono_ns();

	if (!began_ns || checked_ns - began_ns + (uint64_t)(mono_ns - checked_mono_ns) < ns)
		return false;
	checked_ns = thread_ns();
	checked_mono_ns = mono_ns;
	return checked_ns - began_ns >= ns;
}
