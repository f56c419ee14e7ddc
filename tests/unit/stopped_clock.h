/*
 * A clock that tests can stop and advance.
 *
 * While the clock is stopped, no timeout expires by itself, however busy the host is. A test can
 * therefore check a timeout to the millisecond. The kernel's timers are not affected.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

static _Atomic int64_t stopped_mono_ns, stopped_wall_ns; /* 0 while the clock runs */
static _Atomic int64_t advanced_ns;

static inline int64_t kernel_clock_ns(clockid_t clock)
{
	struct timespec t = {0};

	(void)syscall(SYS_clock_gettime, clock, &t);
	return t.tv_sec * NS_PER_SEC + t.tv_nsec;
}

/* Replaces the C library's function, also for libuv and libmicrohttpd. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int64_t ns = clock == CLOCK_REALTIME ? stopped_wall_ns : stopped_mono_ns;

	if (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE)
		return (int)syscall(SYS_clock_gettime, clock, ret);
	ns = (ns ? ns : kernel_clock_ns(clock)) + advanced_ns;
	*ret = (struct timespec){ns / NS_PER_SEC, ns % NS_PER_SEC};
	return 0;
}

static inline void clock_stop(void)
{
	stopped_mono_ns = kernel_clock_ns(CLOCK_MONOTONIC);
	stopped_wall_ns = kernel_clock_ns(CLOCK_REALTIME);
}

static inline void clock_resume(void)
{
	stopped_mono_ns = stopped_wall_ns = 0;
}

static inline void clock_advance(int64_t ms)
{
	advanced_ns += ms * NS_PER_MS;
}
