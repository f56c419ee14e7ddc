/*
 * Timers on the event loop.
 *
 * libuv keeps using a handle's memory until a callback after uv_close(). An object that embeds a
 * uv_timer_t therefore cannot be freed when its work ends, but needs a second step, and a count if
 * it has several handles. A struct timer allocates its handle separately when it is first started,
 * so its owner can be freed as soon as timer_close() has returned.
 *
 * A timer is in one of three states:
 *
 *   stopped  after timer_init() or timer_stop(), and after it has fired unless it repeats
 *   active   it will fire. Starting it again replaces its callback and its time
 *   closed   it holds no memory and ignores starts, until timer_init() is called again
 *
 * A zeroed timer can be stopped, closed and queried, but not started. A callback may start, stop or
 * close any timer, and free its owner after closing it. Use a timer only on its loop's thread, and
 * do not move it. The manager reaches timers through its world (manager/world/world.h), which a
 * simulation replaces.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct timer;

typedef void (*timer_fn)(struct timer *t);

struct timer {
	uv_loop_t *loop;
	void *data; /* the owner's */
	/* The owner may read these two. */
	timer_fn fire;
	uint64_t period_ms; /* 0 unless it repeats */

	union timer_handle *handle;
	bool active, closed, background;
};

void timer_init(struct timer *t, uv_loop_t *loop, void *data);
/* Sets whether the loop may end while the timer is active. By default it does not. */
void timer_set_background(struct timer *t, bool background);

/*
 * Fires once, `ms` after the loop's current iteration began. If a timer's callback starts a timer
 * with 0, libuv may fire that before it polls for I/O again.
 */
void timer_start(struct timer *t, timer_fn fire, uint64_t ms);
/* Like timer_start(), and then fires every `period_ms`. */
void timer_repeat(struct timer *t, timer_fn fire, uint64_t ms, uint64_t period_ms);
/* Like timer_start(), but leaves a timer alone that is due within `ms` already. */
void timer_start_within(struct timer *t, timer_fn fire, uint64_t ms);
/*
 * Fires once, `ms` after this call. A chain of such timers lets the loop poll for I/O between any
 * two of them, even with a delay of 0.
 */
void timer_start_from_now(struct timer *t, timer_fn fire, uint64_t ms);
void timer_stop(struct timer *t);

bool timer_is_active(const struct timer *t);
/* Returns the milliseconds until an active timer fires. */
uint64_t timer_due_in(const struct timer *t);

/* Stops the timer for good. The loop must run once more before it is closed itself. */
void timer_close(struct timer *t);
/*
 * Like timer_close(), and calls `then` from the loop once the current callback has returned. It is
 * for an owner that its callers still use, or that must not report its end synchronously. The timer
 * must not be closed already.
 */
void timer_close_then(struct timer *t, timer_fn then);

static inline bool timer_is_closed(const struct timer *t)
{
	return t->closed;
}
