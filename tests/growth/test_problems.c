/*
 * Growth tests of problems: a scan is linear, and does not visit the tasks of a healthy service.
 */
#include "growth/stocked_store.h"

#include "manager/problems/scan.h"

static struct work scan_of(struct store *store, size_t expected)
{
	struct problem_list list = {0};
	struct problem_scan *s;
	struct work work;

	work_begin();
	s = problem_scan_new(store, &(struct problem_query){.sink = problem_list_sink(&list)}, 1);
	while (!problem_scan_step(s, NULL))
		continue;
	problem_list_sort(&list);
	problem_scan_free(s);
	work = work_end();
	assert_int_equal(list.problems.n, expected);
	table_done(&problem_list_table, &list);
	store_free(store);
	return work;
}

static struct work healthy_tasks(unsigned n)
{
	struct store *s = stock_new(1);

	for (unsigned i = 1; i < n; i++)
		stock_put(s, stock_task(i, 0, 0));
	return scan_of(s, 0);
}

static struct work broken_services(unsigned n)
{
	struct store *s = stock_new(n);

	for (unsigned i = 0; i < n; i++) {
		struct task *t = stock_edit(s, KIND_TASK, i);

		t->global = true;
		t->status.state = TASK_FAILED;
		t->desired = TASK_SHUTDOWN;
		stock_put(s, t);
	}
	return scan_of(s, n);
}

static void test_healthy_tasks(void **state)
{
	assert_work_constant(healthy_tasks(SMALL), healthy_tasks(LARGE));
}

static void test_broken_services(void **state)
{
	assert_work_linear(broken_services(SMALL), broken_services(LARGE));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(test_broken_services), TEST(test_healthy_tasks)};

	work_run_counted(argv);
	return RUN_TESTS(tests);
}
