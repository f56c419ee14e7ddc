/*
 * Tests of the timers on the event loop: their states, and that an owner can be freed at once.
 */
#include "unit/test.h"

#include "base/mem.h"
#include "base/timer.h"

#define HOUR_MS 3600000

static uv_loop_t loop;
static unsigned fired, iterations;

static void count(struct timer *t)
{
	fired++;
}

/* Overwrites the timer before freeing it, so that a later use fails without a sanitizer too. */
static void owner_free(struct timer *t)
{
	timer_close(t);
	explicit_bzero(t, sizeof *t);
	free(t);
	fired++;
}

static struct timer *timer_new(void)
{
	struct timer *t = xmalloc(sizeof *t);

	timer_init(t, &loop, NULL);
	return t;
}

static int setup(void **state)
{
	fired = iterations = 0;
	return uv_loop_init(&loop);
}

/* Fails if a handle is left. */
static int teardown(void **state)
{
	(void)uv_run(&loop, UV_RUN_NOWAIT);
	return uv_loop_close(&loop);
}

static void an_owner_is_freed_while_its_timer_is_active_or_firing(void **state)
{
	struct timer *active = timer_new();

	timer_start(active, count, 0);
	owner_free(active);
	timer_repeat(timer_new(), owner_free, 0, 1);
	timer_start_from_now(timer_new(), owner_free, 0);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(fired, 3);
}

static void a_closed_timer_ignores_starts_and_reports_later(void **state)
{
	struct timer t, zeroed = {0};

	timer_stop(&zeroed);
	timer_close(&zeroed);
	timer_init(&t, &loop, NULL);
	timer_close_then(&t, count);
	timer_start(&t, owner_free, 0);
	timer_start_from_now(&t, owner_free, 0);
	assert_false(fired || timer_is_active(&t) || timer_is_active(&zeroed));
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(fired, 1);
}

static void a_start_within_a_time_only_advances_the_timer(void **state)
{
	struct timer t;

	timer_init(&t, &loop, NULL);
	timer_start_within(&t, count, HOUR_MS);
	timer_start_within(&t, count, HOUR_MS + 1);
	assert_int_equal(timer_due_in(&t), HOUR_MS);
	timer_start_within(&t, count, HOUR_MS - 1);
	assert_int_equal(timer_due_in(&t), HOUR_MS - 1);
	timer_close(&t);
}

static void a_background_timer_lets_the_loop_end(void **state)
{
	struct timer t;

	timer_init(&t, &loop, NULL);
	timer_set_background(&t, true);
	timer_start(&t, count, HOUR_MS);
	assert_false(uv_loop_alive(&loop));
	timer_set_background(&t, false);
	assert_true(uv_loop_alive(&loop));
	timer_close(&t);
}

static void restart(struct timer *t)
{
	if (++fired < 100)
		timer_start_from_now(t, restart, 0);
}

static void a_chain_of_timers_from_now_fires_once_in_each_iteration(void **state)
{
	struct timer t;

	timer_init(&t, &loop, NULL);
	timer_start_from_now(&t, restart, 0);
	while (timer_is_active(&t)) {
		(void)uv_run(&loop, UV_RUN_NOWAIT);
		assert_int_equal(fired, ++iterations);
	}
	timer_close(&t);
}

static void other_start_within(struct timer *t)
{
	assert_false(timer_is_active(t));
	assert_true(timer_is_active(t->data));
	timer_start_within(t->data, count, HOUR_MS);
}

static void a_timer_that_is_due_stays_active_until_it_fires(void **state)
{
	struct timer first, second;

	timer_init(&first, &loop, &second);
	timer_init(&second, &loop, NULL);
	timer_start(&first, other_start_within, 0);
	timer_start(&second, count, 0);
	(void)uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(fired, 1);
	timer_close(&first);
	timer_close(&second);
}

#define LOOP_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		LOOP_TEST(an_owner_is_freed_while_its_timer_is_active_or_firing),
		LOOP_TEST(a_closed_timer_ignores_starts_and_reports_later),
		LOOP_TEST(a_start_within_a_time_only_advances_the_timer),
		LOOP_TEST(a_timer_that_is_due_stays_active_until_it_fires),
		LOOP_TEST(a_background_timer_lets_the_loop_end),
		LOOP_TEST(a_chain_of_timers_from_now_fires_once_in_each_iteration),
	};

	return RUN_TESTS(tests);
}
