/*
 * Tests of model/swarm/task_defaults.h.
 */
#include "unit/test.h"

#include "base/limits/swarm/task_defaults.h"
#include "base/mem.h"
#include "model/swarm/task_defaults.h"

/* Earlier releases stored any JSON. */
static void test_invalid_defaults_give_no_driver(void **state)
{
	auto_free char *large =
		xasprintf("{\"LogDriver\":{\"Name\":\"local\",\"Options\":{\"tag\":\"%*s\"}}}",
			  (int)LIMIT_TASK_DEFAULTS, "");
	const char *const all[] = {
		"7",
		"{\"LogDriver\":[]}",
		"{\"LogDriver\":{\"Name\":\"awslogs\"}}",
		"{\"LogDriver\":{\"Name\":\"gelf\"}}",
		"{\"LogDriver\":{\"Options\":{\"max-size\":\"1m\"}}}",
		large,
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		assert_true(task_defaults_check(all[i], &ERR_INIT) < 0);
		assert_null(task_defaults_log_driver(all[i]));
		assert_true(task_defaults_equal(all[i], all[i]));
		assert_false(task_defaults_equal(all[i], NULL));
	}
}

static void test_defaults_that_a_client_sends_back_are_equal(void **state)
{
	assert_true(task_defaults_equal("{}", NULL));
	assert_true(task_defaults_equal("{\"logdriver\":{\"name\":\"awslogs\"},\"Other\":1}",
					"{\"LogDriver\":{\"Name\":\"awslogs\"}}"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_invalid_defaults_give_no_driver),
		cmocka_unit_test(test_defaults_that_a_client_sends_back_are_equal),
	};

	return RUN_TESTS(tests);
}
