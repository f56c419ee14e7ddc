/*
 * Tests of the timer settings in SHOAL_TEST_TIMERS.
 */
#include "unit/test.h"

#include <errno.h>

#include "base/mem.h"
#include "base/timers.h"

static void settings_change_only_the_named_timers(void **state)
{
	struct err e = ERR_INIT;

	assert_ok(timers_configure("autoscale=1.5s,worker-listen=20ms", &e), &e);
	assert_int_equal(timer_ms(TIMER_AUTOSCALE, 7), 1500);
	assert_int_equal(timer_ms(TIMER_WORKER_LISTEN, 7), 20);
	assert_int_equal(timer_ms(TIMER_CERT_CHECK, 7), 7);
	assert_ok(timers_configure("", &e), &e);
	assert_int_equal(timer_ms(TIMER_AUTOSCALE, 7), 7);
}

static void a_bad_setting_changes_nothing(void **state)
{
	static const char *const bad[] = {
		"autoscale",     "autoscale=",    "autoscale=5",           "autoscale=0s",
		"autoscale=-1s", "autoscale=1s,", "autoscale=1s,other=1s",
	};
	struct err e = ERR_INIT;

	assert_ok(timers_configure(NULL, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		assert_int_equal(timers_configure(bad[i], &e), -EINVAL);
		assert_int_equal(timer_ms(TIMER_AUTOSCALE, 7), 7);
	}
	assert_non_null(strstr(err_text(&e), "unknown timer \"other\""));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(settings_change_only_the_named_timers),
		TEST(a_bad_setting_changes_nothing),
	};

	return RUN_TESTS(tests);
}
