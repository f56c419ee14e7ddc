/*
 * A clock that tests can stop and advance, and other helpers for reaching limits cheaply.
 *
 * While the clock is stopped, no timeout expires by itself, however busy the host is. A test can
 * therefore check a timeout to the millisecond. The kernel's timers are not affected.
 */
#pragma once

#include "unit/test.h"

#include <poll.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <uv.h>

#include "base/clock.h"
#include "base/mem.h"
#include "unit/timing.h"
#include "unit/wrap.h"

#define SETTLE_TURNS 16 /* more iterations than the longest chain of callbacks needs */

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

/* Advances the clock, and runs the callbacks that are due. */
static inline void loop_advance(uv_loop_t *loop, int64_t ms)
{
	clock_advance(ms);
	for (int i = 0; i < SETTLE_TURNS; i++)
		(void)uv_run(loop, UV_RUN_NOWAIT);
}

/* Repeats `step` until the condition holds. The deadline is in real time. */
#define REPEAT_UNTIL(step, condition)                                                        \
	for (int64_t end_ = kernel_clock_ns(CLOCK_MONOTONIC) + TEST_DEADLINE_MS * NS_PER_MS; \
	     (step), !(condition); (void)poll(NULL, 0, 2)) {                                 \
		if (kernel_clock_ns(CLOCK_MONOTONIC) > end_)                                 \
			fail_msg("timed out waiting for %s", #condition);                    \
	}

#define LOOP_UNTIL(loop, condition) REPEAT_UNTIL((void)uv_run(loop, UV_RUN_NOWAIT), condition)

/*
 * Asserts that the condition is false just before `ms` have passed, and true at most `late_ms`
 * after that. The clock must be stopped. `late_ms` is for timeouts that a periodic timer checks.
 */
#define assert_after(loop, ms, late_ms, condition) \
	do {                                       \
		loop_advance(loop, 0);             \
		loop_advance(loop, (ms)-1);        \
		assert_false(condition);           \
		loop_advance(loop, 1 + (late_ms)); \
		LOOP_UNTIL(loop, condition);       \
	} while (0)

static inline bool is_readable(int fd)
{
	return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
}

static inline void descriptor_limit_raise(void)
{
	struct rlimit files;

	assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
	files.rlim_cur = files.rlim_max;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
}

/* Returns a string of `len` letters. The caller frees it. */
static inline char *text_of_length(size_t len)
{
	return memset(xcalloc(1, len + 1), 'x', len);
}
