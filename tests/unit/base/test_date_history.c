/*
 * Tests that nothing on a node counts as older than it is, whatever its clock does.
 */
#include "unit/test.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/time/date_history.h"

#define HOUR (3600 * NS_PER_SEC)
#define DAY (24 * HOUR)
#define START (20000 * DAY)

static struct date_history h;
static int64_t date;

static void begin(void)
{
	h = (struct date_history){0};
	date = START;
	(void)date_history_advance(&h, 0, date);
}

static void pass(int64_t ns)
{
	date += ns;
	assert_false(date_history_advance(&h, ns, date));
}

static bool step(int64_t by_ns)
{
	date += by_ns;
	return date_history_advance(&h, 0, date);
}

static bool is_week_old(int64_t dated)
{
	return dated <= date_history_cutoff(&h, date, 7 * DAY);
}

static void a_steady_clock_is_believed(void **state)
{
	begin();
	assert_true(date_history_cutoff(&h, date, 7 * DAY) == START - 7 * DAY);
	assert_false(step(LIMIT_CLOCK_STEP_S * NS_PER_SEC - 1));
	assert_true(step(1));
}

static void a_clock_that_is_ahead_and_downtime_age_nothing(void **state)
{
	begin();
	pass(DAY);
	assert_true(step(100 * DAY));
	pass(6 * DAY - 1);
	assert_false(is_week_old(START));
	pass(1);
	assert_true(is_week_old(START));
}

static void what_was_dated_by_a_clock_that_was_behind_is_kept(void **state)
{
	const int64_t dated = START - 10 * DAY - 30 * NS_PER_SEC; /* before the step was noticed */

	begin();
	pass(NS_PER_SEC);
	assert_true(step(-10 * DAY));
	pass(HOUR);
	assert_true(step(10 * DAY));
	pass(7 * DAY - HOUR - 1);
	assert_false(is_week_old(dated));
	pass(HOUR + 1);
	assert_true(is_week_old(START));
}

static void more_steps_than_the_limit_age_nothing_and_delay_little(void **state)
{
	int64_t dates[8 * LIMIT_CLOCK_SPANS];

	begin();
	for (size_t day = 0; day < ARRAY_LEN(dates); day++) {
		assert_true(step(HOUR)); /* a night without the daemon */
		dates[day] = date;
		pass(DAY);
		assert_true(date_history_is_valid(&h));
		assert_false(is_week_old(dates[day < 5 ? 0 : day - 5]));
		assert_true(day < 8 || is_week_old(dates[day - 8]));
	}
	assert_int_equal(h.n, LIMIT_CLOCK_SPANS);
}

static void a_damaged_history_is_invalid(void **state)
{
	begin();
	h.spans[0].offset = INT64_MIN;
	assert_false(date_history_is_valid(&h));
	begin();
	h.n = LIMIT_CLOCK_SPANS + 1;
	assert_false(date_history_is_valid(&h));
	assert_false(date_history_is_valid(&(struct date_history){0}));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_steady_clock_is_believed),
		cmocka_unit_test(a_clock_that_is_ahead_and_downtime_age_nothing),
		cmocka_unit_test(what_was_dated_by_a_clock_that_was_behind_is_kept),
		cmocka_unit_test(more_steps_than_the_limit_age_nothing_and_delay_little),
		cmocka_unit_test(a_damaged_history_is_invalid),
	};

	return RUN_TESTS(tests);
}
