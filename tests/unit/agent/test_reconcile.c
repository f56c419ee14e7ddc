/*
 * Tests of the worker's reconciliation.
 *
 * The worker's records, the containers and the managers' statuses disagree, as after a power
 * failure or a restore. The worker must correct the host and the reported status.
 */
#include "unit/agent/worker_rig.h"

#include "base/limits/swarm/service.h"

static const struct session_assign nothing = {.complete = true, .confirmed = true};

static void assert_failed(const char *task)
{
	assert_string_equal(reported_task[(n_reported - 1) % SANDBOXES], task);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_non_null(strstr(last()->err, "its container is gone"));
}

static void a_running_task_without_record_or_container_fails(void **state)
{
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_failed(ONE);
	assert_int_equal(fake.n_ops, 0);
}

static void a_container_without_a_record_is_adopted(void **state)
{
	*sandbox(ONE) =
		(struct fake_box){.task = ONE, .exists = true, .running = true, .started = true};
	reopen_worker();
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_int_equal(fake.n_ops, 0);
	exits(ONE, 3);
	assert_string_equal(last()->err, "task: non-zero exit (3)");
}

static void a_container_of_no_task_is_stopped_once_a_manager_has_answered(void **state)
{
	sandbox(TWO)->exists = sandbox(TWO)->running = true;
	reopen_worker();
	assert_int_equal(fake.n_ops, 0);
	worker_assign(worker, &nothing);
	answer(FAKE_STOP, 0);
	sandbox(ONE)->exists = sandbox(ONE)->running = true; /* appears later, without an event */
	await_op();
	answer(FAKE_STOP, 0);
	assert_int_equal(fake.removes, 0);
	assert_int_equal(worker_task_count(worker), 0);
}

/* The local record says that the task is being prepared, but the managers know that it ran. */
static void a_record_that_lost_its_end_does_not_start_the_task_again(void **state)
{
	assign(ONE, TASK_RUNNING, true);
	worker_close(worker);
	answer(FAKE_PREPARE, -ESHUTDOWN);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_failed(ONE);
	assert_int_equal(fake.n_ops, 0);
}

static void a_vanished_container_is_a_failure_not_a_completion(void **state)
{
	run_to_running(ONE);
	close_worker();
	sandbox(ONE)->exists = sandbox(ONE)->running = sandbox(ONE)->started = false;
	open_worker();
	worker_connected(worker, true);
	assert_failed(ONE);
	assert_int_equal(last()->container->exit_code, -1);
	assert_int_equal(last()->container->pid, 0);
}

static void a_missed_exit_is_found_periodically(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	sandbox(ONE)->running = false;
	sandbox(ONE)->exit_code = 9;
	while (last()->state == TASK_RUNNING)
		uv_run(&loop, UV_RUN_ONCE);
	assert_string_equal(last()->err, "task: non-zero exit (9)");
}

static void after_a_start_a_dead_task_waits_for_a_manager(void **state)
{
	uint64_t opened_ms;

	assert_int_equal(LIMIT_BOOT_WAIT_MS, 60000); /* the documented value; 200 ms in this test */
	run_to_running(ONE);
	close_worker();
	sandbox(ONE)->running = false;
	opened_ms = uv_now(&loop);
	open_worker();
	await_op();
	assert_true(uv_now(&loop) - opened_ms >= 200);
	restart_locally();
}

static void a_task_that_was_ended_meanwhile_does_not_start_again(void **state)
{
	run_to_running(ONE);
	close_worker();
	sandbox(ONE)->running = false;
	open_worker();
	worker_connected(worker, true);
	worker_assign(worker, &nothing);
	answer(FAKE_REMOVE, 0);
	assert_int_equal(worker_task_count(worker), 0);
	assert_int_equal(fake.starts, 1);
}

/* A local restart is in progress when the session opens, and then fails to create its container. */
static void a_local_restart_that_is_stuck_is_reported(void **state)
{
	run_to_running(ONE);
	exits(ONE, 1);
	await_op();
	answer(FAKE_KEEP, 0);
	worker_connected(worker, true);
	answer(FAKE_PREPARE, -ENOENT);
	assert_int_equal(last()->state, TASK_FAILED);
}

/* The managers' state is rolled back to a time when the task was still wanted. */
static void a_task_that_returns_while_it_is_removed_is_reported(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	assign(ONE, TASK_SHUTDOWN, false);
	worker_assign(worker, &nothing);
	answer(FAKE_STOP, 0);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
	answer(FAKE_REMOVE, 0);
}

static void a_damaged_database_is_replaced(void **state)
{
	char garbage[8192];

	run_to_running(ONE);
	close_worker();
	memset(garbage, 'x', sizeof garbage);
	assert_int_equal(file_write_atomic(AT_FDCWD, path_of_db, garbage, sizeof garbage, 0600), 0);
	open_worker();
	worker_connected(worker, true);
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
	assert_int_equal(fake.n_ops, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKER_TEST(a_running_task_without_record_or_container_fails),
		WORKER_TEST(a_container_without_a_record_is_adopted),
		WORKER_TEST(a_container_of_no_task_is_stopped_once_a_manager_has_answered),
		WORKER_TEST(a_record_that_lost_its_end_does_not_start_the_task_again),
		WORKER_TEST(a_vanished_container_is_a_failure_not_a_completion),
		WORKER_TEST(a_missed_exit_is_found_periodically),
		WORKER_TEST(after_a_start_a_dead_task_waits_for_a_manager),
		WORKER_TEST(a_task_that_was_ended_meanwhile_does_not_start_again),
		WORKER_TEST(a_local_restart_that_is_stuck_is_reported),
		WORKER_TEST(a_task_that_returns_while_it_is_removed_is_reported),
		WORKER_TEST(a_damaged_database_is_replaced),
	};

	return RUN_TESTS(tests);
}
