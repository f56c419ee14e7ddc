/*
 * The counting itself: it must tell constant, linear and quadratic work apart.
 */
#include "growth/work.h"

#include <pthread.h>

#define SMALL ((size_t)100)
#define LARGE (SMALL * WORK_GROWTH)

static void *spin(void *steps)
{
	for (volatile size_t i = 0; i < *(size_t *)steps; i++)
		;
	return NULL;
}

static struct work loop_of(size_t steps)
{
	work_begin();
	spin(&steps);
	return work_end();
}

static struct work loop_on_thread(size_t steps)
{
	pthread_t thread;

	work_begin();
	assert_int_equal(pthread_create(&thread, NULL, spin, &steps), 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	return work_end();
}

static struct work syscalls_of(size_t count)
{
	size_t steps = 100000; /* The instructions are nearly the same for every count. */

	work_begin();
	spin(&steps);
	for (size_t i = 0; i < count; i++)
		(void)getppid();
	return work_end();
}

static void test_work_before_the_beginning_is_not_counted(void **state)
{
	struct work first = loop_of(SMALL);
	size_t steps = 100000;

	spin(&steps);
	assert_work_constant(first, loop_of(SMALL));
}

static void test_linear_work_is_not_constant(void **state)
{
	struct work small = loop_of(SMALL), large = loop_of(LARGE);

	assert_work_linear(small, large);
	assert_int_equal(work_within(small, large, WORK_CONSTANT_PERCENT), SANITIZED);
}

static void test_quadratic_work_is_not_linear(void **state)
{
	struct work small = loop_of(SMALL * SMALL), large = loop_of(LARGE * LARGE);

	assert_int_equal(work_within(small, large, WORK_LINEAR_PERCENT), SANITIZED);
}

static void test_other_threads_are_counted(void **state)
{
	struct work small = loop_on_thread(SMALL * 100), large = loop_on_thread(LARGE * 100);

	assert_int_equal(work_within(small, large, WORK_CONSTANT_PERCENT), SANITIZED);
}

static void test_system_calls_are_counted(void **state)
{
	struct work small = syscalls_of(SMALL), large = syscalls_of(LARGE);

	assert_work_linear(small, large);
	assert_int_equal(work_within(small, large, WORK_CONSTANT_PERCENT), SANITIZED);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_work_before_the_beginning_is_not_counted),
		TEST(test_linear_work_is_not_constant),
		TEST(test_quadratic_work_is_not_linear),
		TEST(test_other_threads_are_counted),
		TEST(test_system_calls_are_counted),
	};

	work_run_counted(argv);
	return RUN_TESTS(tests);
}
