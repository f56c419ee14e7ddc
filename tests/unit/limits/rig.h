/*
 * Helpers for reaching limits cheaply, most of them with the clock of stopped_clock.h.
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
#include "unit/stopped_clock.h"
#include "unit/timing.h"
#include "unit/wrap.h"

#define SETTLE_TURNS 16 /* more iterations than the longest chain of callbacks needs */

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
