/*
 * Tests of the rule that a worker removes a container only on an order that is at least as new as
 * everything that it has seen.
 */
#include "unit/agent/worker_rig.h"

#include "agent/worker/worker_impl.h"

#define SEEN 100 /* the version at which the task is assigned */
#define SENDER 7

static void assign_nothing(struct session_assign a)
{
	a.complete = true;
	worker_assign(worker, &a);
}

static void run_at_seen(void)
{
	fake.header = (struct session_assign){.results_in = SEEN, .sender = SENDER};
	worker_connected(worker, true);
	run_to_running(ONE);
}

static void fail_at_seen(void)
{
	run_at_seen();
	exits(ONE, 1);
}

/* Checks that the task is stopped and forgotten, and that no later assignments remove it. */
static void assert_spared(void)
{
	if (sandbox(ONE)->running)
		answer(FAKE_STOP, 0);
	assert_int_equal(worker_task_count(worker), 0);
	reopen_worker();
	assign_nothing((struct session_assign){.results_in = 2 * SEEN, .confirmed = true});
	assert_int_equal(fake.n_ops, 0);
	assert_true(sandbox(ONE)->exists);
}

static void assert_removed(void)
{
	answer(FAKE_REMOVE, 0);
	assert_int_equal(worker_task_count(worker), 0);
}

static void the_version_outlives_the_daemon_and_the_tasks(void **state)
{
	fail_at_seen();
	assign_nothing((struct session_assign){.results_in = SEEN + 1});
	assert_removed();
	reopen_worker();
	assert_int_equal(worker_assigned_version(worker), SEEN + 1);
	fake.generation = "recovered"; /* its versions are unrelated */
	assert_int_equal(worker_assigned_version(worker), 0);
}

static void a_later_state_removes_a_task_after_a_restart(void **state)
{
	fail_at_seen();
	reopen_worker();
	assign_nothing((struct session_assign){
		.results_in = SEEN + 1, .sender = SENDER + 1, .alone_from = SEEN});
	assert_removed();
}

static void an_older_state_removes_nothing(void **state)
{
	fail_at_seen();
	reopen_worker();
	assign_nothing((struct session_assign){.results_in = SEEN - 1, .confirmed = true});
	assert_spared();
}

static void an_older_state_in_parts_removes_nothing(void **state)
{
	fail_at_seen();
	fake.header = (struct session_assign){.results_in = SEEN - 1, .more = true};
	assign_known(TWO, TASK_COMPLETE, TASK_SHUTDOWN, true);
	assign_nothing((struct session_assign){.results_in = SEEN - 1});
	assert_int_equal(worker_assigned_version(worker), SEEN - 1);
	assert_int_equal(fake.removes, 0);
}

static void a_new_generation_removes_nothing_that_it_never_had(void **state)
{
	fail_at_seen();
	fake.generation = "restored";
	reopen_worker();
	assign_nothing((struct session_assign){.results_in = SEEN + 50, .confirmed = true});
	assert_spared();
}

static void a_new_generation_removes_what_it_has_assigned(void **state)
{
	fail_at_seen();
	fake.generation = "restored";
	fake.header.results_in = 5;
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, true);
	assign_nothing((struct session_assign){.results_in = 6});
	assert_removed();
}

static void an_old_copy_that_has_passed_the_version_removes_nothing(void **state)
{
	fail_at_seen();
	assign_nothing((struct session_assign){
		.results_in = SEEN + 1, .sender = SENDER + 1, .alone_from = SEEN - 1});
	assert_spared();
}

static void a_running_task_is_never_removed_without_an_order_to_stop(void **state)
{
	run_at_seen();
	assign_nothing((struct session_assign){.results_in = SEEN + 1, .confirmed = true});
	assert_spared();
}

static void a_spared_task_stays_spared_if_the_daemon_restarts_during_its_stop(void **state)
{
	run_at_seen();
	assign_nothing((struct session_assign){.results_in = SEEN - 1});
	assign_nothing((struct session_assign){.results_in = SEEN + 1});
	worker_close(worker);
	answer(FAKE_STOP, -ESHUTDOWN);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	assert_spared();
}

static void a_lost_database_costs_no_container_of_the_history(void **state)
{
	fail_at_seen();
	lose_database();
	fake.header.confirmed = true;
	assign_known(ONE, TASK_FAILED, TASK_SHUTDOWN, true);
	assert_int_equal(fake.n_ops, 0);
	assign_nothing((struct session_assign){.results_in = SEEN + 1});
	answer(FAKE_REMOVE, 0);
}

static void a_lost_database_does_not_run_a_finished_task_again(void **state)
{
	run_at_seen();
	exits(ONE, 0);
	lose_database();
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	assert_int_equal(last()->state, TASK_COMPLETE);
	assert_int_equal(fake.n_ops, 0);
}

static void without_a_database_an_unconfirmed_state_gets_time_to_catch_up(void **state)
{
	uint64_t opened_ms;

	run_at_seen();
	lose_database();
	opened_ms = uv_now(&loop);
	assign_nothing((struct session_assign){.results_in = SEEN - 1});
	await_op();
	assert_true(uv_now(&loop) - opened_ms >= 200);
	assert_spared();
}

/* Writes a database as release 0.2.0 did, with a running task but no positions. */
static void previous_database_write(void)
{
	static const char *const schema =
		"CREATE TABLE work (id TEXT NOT NULL PRIMARY KEY, record BLOB NOT NULL) STRICT;";
	const struct db_options options = {.migrations = &schema, .n_migrations = 1};
	const struct work_record record = {.task = {.o = {.id = (char *)ONE},
						    .desired = TASK_RUNNING,
						    .status.state = TASK_RUNNING}};
	auto_buf bytes = BUF_INIT(4096);
	struct err e = ERR_INIT;
	struct db *db;

	assert_int_equal(unlink(path_of_db), 0);
	assert_int_equal(tlv_write(&work_record_table, &record, &bytes), 0);
	assert_ok(db_open(path_of_db, &options, &db, &e), &e);
	{
		auto_stmt *st = NULL;

		assert_ok(db_prepare(db, "INSERT INTO work VALUES ('" ONE "', ?1)", &st, &e), &e);
		db_bind_blob(st, 1, bytes.p, bytes.len);
		assert_ok(db_run(st, &e), &e);
	}
	db_close(db);
}

static void upgrade(void)
{
	run_at_seen();
	close_worker();
	previous_database_write();
	open_worker();
}

static void after_an_upgrade_a_confirmed_state_removes_a_task(void **state)
{
	upgrade();
	worker_connected(worker, true);
	exits(ONE, 1);
	assign_nothing((struct session_assign){.results_in = SEEN + 1, .confirmed = true});
	assert_removed();
}

static void after_an_upgrade_an_unconfirmed_state_only_stops_a_task(void **state)
{
	upgrade();
	assign_nothing((struct session_assign){.results_in = SEEN - 1});
	assert_int_equal(fake.n_ops, 0);
	await_op();
	assert_spared();
}

static void after_an_upgrade_a_lagging_manager_that_catches_up_stops_nothing(void **state)
{
	upgrade();
	assign_nothing((struct session_assign){.results_in = SEEN - 1});
	assign_known(ONE, TASK_RUNNING, TASK_RUNNING, false);
	for (uint64_t end_ms = uv_now(&loop) + 500; uv_now(&loop) < end_ms;)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(fake.n_ops, 0);
}

static void on_left(void *arg)
{
	*(bool *)arg = true;
}

static void a_refused_host_keeps_its_containers_until_it_leaves(void **state)
{
	bool left = false;

	run_to_running(ONE);
	exits(ONE, 1);
	restart_locally();
	worker_drop_tasks(worker);
	assert_spared();
	worker_leave(worker, on_left, &left);
	answer(FAKE_STOP, 0);
	answer(FAKE_REMOVE, 0);
	answer(FAKE_REMOVE, 0);
	assert_true(left);
	assert_false(sandbox(ONE)->exists || sandbox(ONE ".1")->exists);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKER_TEST(the_version_outlives_the_daemon_and_the_tasks),
		WORKER_TEST(a_later_state_removes_a_task_after_a_restart),
		WORKER_TEST(an_older_state_removes_nothing),
		WORKER_TEST(an_older_state_in_parts_removes_nothing),
		WORKER_TEST(a_new_generation_removes_nothing_that_it_never_had),
		WORKER_TEST(a_new_generation_removes_what_it_has_assigned),
		WORKER_TEST(an_old_copy_that_has_passed_the_version_removes_nothing),
		WORKER_TEST(a_running_task_is_never_removed_without_an_order_to_stop),
		WORKER_TEST(a_spared_task_stays_spared_if_the_daemon_restarts_during_its_stop),
		WORKER_TEST(a_lost_database_costs_no_container_of_the_history),
		WORKER_TEST(a_lost_database_does_not_run_a_finished_task_again),
		WORKER_TEST(without_a_database_an_unconfirmed_state_gets_time_to_catch_up),
		WORKER_TEST(after_an_upgrade_a_confirmed_state_removes_a_task),
		WORKER_TEST(after_an_upgrade_an_unconfirmed_state_only_stops_a_task),
		WORKER_TEST(after_an_upgrade_a_lagging_manager_that_catches_up_stops_nothing),
		WORKER_TEST(a_refused_host_keeps_its_containers_until_it_leaves),
	};

	return RUN_TESTS(tests);
}
