/*
 * Simulated time, the log, and a record of what a module asks of its mocked neighbours.
 */
#pragma once

#include "unit/test.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/world/world.h"
#include "unit/wrap.h"

#define TEST_WITH_RIG(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

static char events[4096], logged[16384];
__attribute__((unused)) static struct err last_error;

__attribute__((format(printf, 3, 0))) static inline void text_append(char *text, size_t size,
								     const char *fmt, va_list args)
{
	size_t len = strlen(text);

	len += (size_t)snprintf(text + len, size - len, "%s", len ? "; " : "");
	assert_true(len < size &&
		    (size_t)vsnprintf(text + len, size - len, fmt, args) < size - len);
}

/* Records an event, and returns 0. */
__attribute__((format(printf, 1, 2))) static inline int event(const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	text_append(events, sizeof events, fmt, args);
	va_end(args);
	return 0;
}

/* Asserts which events have occurred since the previous assertion. They are separated by "; ". */
#define assert_events(expected)                        \
	do {                                           \
		assert_string_equal(events, expected); \
		events[0] = '\0';                      \
	} while (0)

WRAP(log_line);
__attribute__((format(printf, 2, 3))) void wrap_log_line(enum log_level level, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	text_append(logged, sizeof logged, fmt, args);
	va_end(args);
}

static uint64_t now_ms;
static struct world_work *pending_work;
static struct {
	struct world_timer *timer;
	uint64_t due_ms;
} timers[8];

static inline int64_t fake_wall_ns(void *arg)
{
	return (int64_t)now_ms * NS_PER_MS;
}

static inline uint64_t fake_mono_ms(void *arg)
{
	return now_ms;
}

static inline void fake_random(void *arg, void *p, size_t n)
{
	static uint8_t next;

	memset(p, ++next | 1, n);
}

static inline void fake_timer_stop(void *arg, struct world_timer *t)
{
	for (size_t i = 0; i < ARRAY_LEN(timers); i++)
		if (timers[i].timer == t)
			timers[i].timer = NULL;
}

static inline void fake_timer_start(void *arg, struct world_timer *t, uint64_t delay_ms)
{
	fake_timer_stop(arg, t);
	for (size_t i = 0; i < ARRAY_LEN(timers); i++) {
		if (!timers[i].timer) {
			timers[i].timer = t;
			timers[i].due_ms = now_ms + delay_ms;
			return;
		}
	}
	fail_msg("too many timers");
}

static inline void fake_work(void *arg, struct world_work *w)
{
	assert_null(pending_work);
	pending_work = w;
}

static inline void work_finish(void)
{
	struct world_work *w = TAKE_PTR(pending_work);

	assert_non_null(w);
	w->run(w);
	w->done(w);
}

/* Advances the time. Each timer fires at most once in a millisecond. */
static inline void time_pass(uint64_t ms)
{
	for (uint64_t end = now_ms + ms; now_ms < end;) {
		now_ms++;
		for (size_t i = 0; i < ARRAY_LEN(timers); i++) {
			if (timers[i].timer && timers[i].due_ms <= now_ms) {
				struct world_timer *t = TAKE_PTR(timers[i].timer);

				t->fire(t);
			}
		}
	}
}

static inline void assert_no_timers(void)
{
	for (size_t i = 0; i < ARRAY_LEN(timers); i++)
		assert_null(timers[i].timer);
}

/* Resets everything in this file. */
static inline struct world fake_world(void)
{
	events[0] = logged[0] = '\0';
	memset(timers, 0, sizeof timers);
	pending_work = NULL;
	now_ms = 1000000000;
	return (struct world){.wall_ns = fake_wall_ns,
			      .mono_ms = fake_mono_ms,
			      .random = fake_random,
			      .timer_start = fake_timer_start,
			      .timer_stop = fake_timer_stop,
			      .work = fake_work};
}
