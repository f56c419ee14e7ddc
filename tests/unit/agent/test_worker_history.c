/*
 * Tests of the rule that a task's crash reaches its history, even while no manager is reachable.
 */
#include "unit/agent/worker_rig.h"

#include "base/limits/swarm/worker.h"

#define WHY " while no manager was reachable"

static void crash_and_restart(int code)
{
	exits(ONE, code);
	restart_locally();
}

static void assert_failures(size_t n, int newest)
{
	const struct local_restarts *r = last()->restarts;

	assert_non_null(r);
	assert_int_equal(r->failures.n, n);
	assert_int_equal(r->failures.v[n - 1].exit_code, newest);
}

static void crashes_are_reported_after_a_restart_of_the_daemon(void **state)
{
	run_to_running(ONE);
	crash_and_restart(7);
	assert_string_equal(last()->err, "task: non-zero exit (7); restarted 1 time" WHY);
	crash_and_restart(0);
	crash_and_restart(9);
	reopen_worker();
	worker_connected(worker, true);
	worker_report_all(worker);
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_string_equal(last()->err, "task: non-zero exit (9); before that, task: non-zero "
					 "exit (7); restarted 3 times" WHY);
	assert_failures(2, 9);
	assert_string_equal(last()->restarts->failures.v[0].container, sandbox(ONE ".1")->id);
	assert_int_equal(fake.removes, 0);
}

static void the_history_outlasts_the_task_and_is_removed_with_it(void **state)
{
	run_to_running(ONE);
	crash_and_restart(7);
	worker_connected(worker, true);
	assign(ONE, TASK_SHUTDOWN, true);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
	assert_string_equal(last()->err, "task: non-zero exit (7); restarted 1 time" WHY);
	assert_int_equal(fake.n_ops, 0);
	assign(ONE, TASK_REMOVE, false);
	answer(FAKE_REMOVE, 0);
	answer(FAKE_REMOVE, -EBUSY);
	await_op();
	answer(FAKE_REMOVE, 0);
	assert_int_equal(fake.n_ops, 0);
	assert_false(sandbox(ONE)->exists || sandbox(ONE ".1")->exists);
}

static void beyond_the_limit_the_same_container_is_started_again(void **state)
{
	run_to_running(ONE);
	for (unsigned i = 1; i <= LIMIT_TASK_KEPT; i++)
		crash_and_restart((int)i);
	for (unsigned i = LIMIT_TASK_KEPT + 1; i <= LIMIT_TASK_EXITS + 2; i++) {
		exits(ONE, (int)i);
		await_op();
		answer(FAKE_PREPARE, 0);
		answer(FAKE_START, 0);
	}
	reopen_worker();
	worker_report_all(worker);
	assert_int_equal(fake.created, LIMIT_TASK_KEPT + 1);
	assert_int_equal(fake.removes, 0);
	assert_int_equal(last()->restarts->count, LIMIT_TASK_EXITS + 2);
	assert_failures(LIMIT_TASK_EXITS, LIMIT_TASK_EXITS + 2);
}

static void a_container_that_cannot_be_kept_is_started_again(void **state)
{
	run_to_running(ONE);
	exits(ONE, 7);
	await_op();
	answer(FAKE_KEEP, -ENOSPC);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	assert_int_equal(fake.created, 1);
	assert_failures(1, 7);
}

static void an_interrupted_restart_counts_its_crash_once(void **state)
{
	run_to_running(ONE);
	exits(ONE, 7);
	reopen_worker();
	await_op();
	worker_close(worker);
	answer(FAKE_KEEP, 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	await_op();
	answer(FAKE_PREPARE, 0);
	worker_close(worker);
	answer(FAKE_START, 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	assert_int_equal(last()->restarts->count, 1);
	assert_failures(1, 7);
}

static void an_interrupted_restart_is_handed_over_with_its_exit_code(void **state)
{
	run_to_running(ONE);
	crash_and_restart(7);
	exits(ONE, 9);
	await_op();
	worker_close(worker);
	answer(FAKE_KEEP, 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	worker_connected(worker, true);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err,
			    "task: non-zero exit (9): exited" WHY
			    "; before that, task: non-zero exit (7); restarted 1 time" WHY);
}

static void a_crash_is_reported_if_the_task_is_shut_down_during_its_restart(void **state)
{
	run_to_running(ONE);
	exits(ONE, 7);
	await_op();
	worker_connected(worker, true);
	assign(ONE, TASK_SHUTDOWN, true);
	answer(FAKE_KEEP, 0);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_int_equal(last()->container->exit_code, 7);
}

static void kept_containers_restore_the_history_of_a_lost_database(void **state)
{
	run_to_running(ONE);
	crash_and_restart(7);
	lose_database();
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_failures(1, 7);
}

static void begin_release(void)
{
	struct runner_state state;

	sandbox(ONE)->releasing = true;
	state = box_state(sandbox(ONE));
	fake.changed(fake.changed_arg, ONE, &state);
}

static void a_task_takes_no_traffic_from_its_exit_until_its_restart(void **state)
{
	run_to_running(ONE);
	begin_release();
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_true(last()->unhealthy);
	assert_string_equal(last()->message, "releasing its volumes");
	assert_int_equal(last()->wait, TASK_WAIT_RELEASE);
	assert_int_equal(fake.n_ops, 0);
	crash_and_restart(7);
	assert_false(last()->unhealthy);
	assert_string_equal(last()->err, "task: non-zero exit (7); restarted 1 time" WHY);
}

static void a_shutdown_during_the_release_does_not_hide_a_completion(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	begin_release();
	assign(ONE, TASK_SHUTDOWN, false);
	exits(ONE, 0);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_COMPLETE);
}

static void a_release_after_a_shutdown_is_no_failure(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	assign(ONE, TASK_SHUTDOWN, false);
	begin_release();
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
}

static void a_crash_while_the_daemon_was_down_outlasts_the_release(void **state)
{
	run_to_running(ONE);
	sandbox(ONE)->releasing = true;
	reopen_worker();
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_SHUTDOWN, true);
	exits(ONE, 7);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "task: non-zero exit (7)");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKER_TEST(crashes_are_reported_after_a_restart_of_the_daemon),
		WORKER_TEST(the_history_outlasts_the_task_and_is_removed_with_it),
		WORKER_TEST(beyond_the_limit_the_same_container_is_started_again),
		WORKER_TEST(a_container_that_cannot_be_kept_is_started_again),
		WORKER_TEST(an_interrupted_restart_counts_its_crash_once),
		WORKER_TEST(an_interrupted_restart_is_handed_over_with_its_exit_code),
		WORKER_TEST(a_crash_is_reported_if_the_task_is_shut_down_during_its_restart),
		WORKER_TEST(kept_containers_restore_the_history_of_a_lost_database),
		WORKER_TEST(a_task_takes_no_traffic_from_its_exit_until_its_restart),
		WORKER_TEST(a_shutdown_during_the_release_does_not_hide_a_completion),
		WORKER_TEST(a_release_after_a_shutdown_is_no_failure),
		WORKER_TEST(a_crash_while_the_daemon_was_down_outlasts_the_release),
	};

	return RUN_TESTS(tests);
}
