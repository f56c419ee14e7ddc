/*
 * Timers on the event loop. See timer.h.
 */
#include "base/timer.h"

#include <assert.h>

#include "base/clock.h"
#include "base/mem.h"

/* Its `data` is the struct timer, or NULL once that may have been freed. */
union timer_handle {
	uv_handle_t any;
	uv_timer_t timer;
	uv_idle_t idle; /* for timer_start_from_now() without a delay */
};

/* Is true while this thread's loop runs the callback of a uv_timer_t. */
static _Thread_local bool firing;

void timer_init(struct timer *t, uv_loop_t *loop, void *data)
{
	*t = (struct timer){.loop = loop, .data = data};
}

void timer_set_background(struct timer *t, bool background)
{
	t->background = background;
	if (t->handle && background)
		uv_unref(&t->handle->any);
	else if (t->handle)
		uv_ref(&t->handle->any);
}

static void handle_on_closed(uv_handle_t *handle)
{
	struct timer *t = handle->data;

	free(handle);
	if (t)
		t->fire(t);
}

static void handle_release(struct timer *t)
{
	union timer_handle *handle = TAKE_PTR(t->handle);

	t->active = false;
	if (!handle)
		return;
	handle->any.data = NULL;
	uv_close(&handle->any, handle_on_closed);
}

/* Gives the timer a handle of this type, unless it has one. */
static void handle_provide(struct timer *t, uv_handle_type type)
{
	if (t->handle && t->handle->any.type == type)
		return;
	handle_release(t);
	t->handle = xcalloc(1, sizeof *t->handle);
	if (type == UV_TIMER)
		(void)uv_timer_init(t->loop, &t->handle->timer);
	else
		(void)uv_idle_init(t->loop, &t->handle->idle);
	t->handle->any.data = t;
	if (t->background)
		uv_unref(&t->handle->any);
}

static void handle_on_timer(uv_timer_t *handle)
{
	struct timer *t = handle->data;

	t->active = t->period_ms != 0;
	firing = true;
	t->fire(t);
	firing = false;
}

static void handle_on_idle(uv_idle_t *handle)
{
	struct timer *t = handle->data;

	(void)uv_idle_stop(handle);
	t->active = false;
	t->fire(t);
}

void timer_repeat(struct timer *t, timer_fn fire, uint64_t ms, uint64_t period_ms)
{
	if (t->closed)
		return;
	t->fire = fire;
	t->period_ms = period_ms;
	handle_provide(t, UV_TIMER);
	(void)uv_timer_start(&t->handle->timer, handle_on_timer, ms, period_ms);
	t->active = true;
}

void timer_start(struct timer *t, timer_fn fire, uint64_t ms)
{
	timer_repeat(t, fire, ms, 0);
}

void timer_start_within(struct timer *t, timer_fn fire, uint64_t ms)
{
	if (!timer_is_active(t) || timer_due_in(t) > ms)
		timer_start(t, fire, ms);
}

/*
 * Before 1.45, libuv keeps firing timers until none is due, so a chain of them could starve I/O. A
 * zero delay therefore uses an idle handle, which runs at most once per iteration. For the same
 * reason, a timer's callback does not advance the loop's cached time, but adds its lag to the
 * delay.
 */
void timer_start_from_now(struct timer *t, timer_fn fire, uint64_t ms)
{
	if (t->closed)
		return;
	if (ms == 0) {
		t->fire = fire;
		t->period_ms = 0;
		handle_provide(t, UV_IDLE);
		(void)uv_idle_start(&t->handle->idle, handle_on_idle);
		t->active = true;
		return;
	}
	if (firing)
		ms += clock_mono_ms() - MIN_OF(clock_mono_ms(), uv_now(t->loop));
	else
		uv_update_time(t->loop);
	timer_start(t, fire, ms);
}

void timer_stop(struct timer *t)
{
	t->active = false;
	if (t->handle && t->handle->any.type == UV_TIMER)
		(void)uv_timer_stop(&t->handle->timer);
	else if (t->handle)
		(void)uv_idle_stop(&t->handle->idle);
}

/*
 * uv_is_active() cannot answer this. Recent versions of libuv stop all timers that are due before
 * they fire the first, so its callback would take the others for stopped, and postpone them.
 */
bool timer_is_active(const struct timer *t)
{
	return t->active;
}

uint64_t timer_due_in(const struct timer *t)
{
	return t->handle && t->handle->any.type == UV_TIMER ? uv_timer_get_due_in(&t->handle->timer)
							    : 0;
}

void timer_close(struct timer *t)
{
	t->closed = true;
	handle_release(t);
}

void timer_close_then(struct timer *t, timer_fn then)
{
	assert(!t->closed);
	if (!t->handle)
		handle_provide(t, UV_TIMER);
	t->closed = true;
	t->active = false;
	t->fire = then;
	uv_close(&TAKE_PTR(t->handle)->any, handle_on_closed);
}
