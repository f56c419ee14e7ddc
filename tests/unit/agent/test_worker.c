/*
 * Tests of agent/worker/worker.h with a fake runner on a real event loop.
 *
 * They cover the task lifecycle, failures, health checks, secrets, daemon restarts, and local
 * restarts of tasks while no manager is reachable.
 */
#include "unit/test.h"

#include "unit/agent/worker_rig.h"

static void a_task_runs_and_finishes(void **state)
{
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	assert_int_equal(networks, 1);
	assert_int_equal(last()->state, TASK_PREPARING);
	answer(FAKE_PREPARE, 0);
	assert_int_equal(last()->state, TASK_STARTING);
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_string_equal(last()->container->container, "c1");
	assert_int_equal(last()->container->pid, 42);
	exits(ONE, 0);
	assert_int_equal(last()->state, TASK_COMPLETE);
	assert_int_equal(fake.n_ops, 0);
}

static void failures_are_told_apart(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	exits(ONE, 7);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "task: non-zero exit (7)");
	assert_int_equal(last()->container->exit_code, 7);
	assign(TWO, TASK_RUNNING, false);
	answer(FAKE_PREPARE, -ENOENT);
	assert_int_equal(last()->state, TASK_REJECTED);
	assert_string_equal(last()->err, "because");
}

static void health_changes(const char *task, bool unhealthy)
{
	struct runner_state state;

	sandbox(task)->starting = false;
	sandbox(task)->unhealthy = unhealthy;
	state = box_state(sandbox(task));
	fake.changed(fake.changed_arg, task, &state);
}

/*
 * Someone restarts a finished task's container, with the daemon up or down. The worker must stop
 * it, because another task has its slot by then.
 */
static void one_that_has_ended_does_not_run_again(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	exits(ONE, 0);
	for (int away = 0; away < 2; away++) {
		if (away)
			close_worker();
		sandbox(ONE)->running = true;
		if (away)
			open_worker();
		else
			health_changes(ONE, false);
		answer(FAKE_STOP, 0);
		assert_false(sandbox(ONE)->running);
		assert_int_equal(worker_status(worker, ONE)->state, TASK_COMPLETE);
		assert_int_equal(fake.n_ops, 0);
	}
}

static void begin_with_health(void)
{
	assign(ONE, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	sandbox(ONE)->starting = true;
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_STARTING);
	assert_int_equal(last()->wait, TASK_WAIT_HEALTH);
	assert_int_equal(last()->container->pid, 42);
	assert_int_equal(fake.n_ops, 0);
}

static void a_task_runs_once_it_is_healthy(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	health_changes(ONE, false);
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_int_equal(last()->wait, TASK_WAIT_NONE);
	assert_false(last()->unhealthy);
	/* A healthy task that becomes unhealthy is stopped and fails. */
	health_changes(ONE, true);
	assert_true(last()->unhealthy);
	assert_int_equal(last()->state, TASK_RUNNING);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "task: non-zero exit (143): unhealthy container");
	assert_int_equal(fake.n_ops, 0);
}

static void exit_expect(enum exit_cause cause, enum task_state end, const char *reason,
			const char *err)
{
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	sandbox(ONE)->cause = cause;
	exits(ONE, 137);
	assert_int_equal(last()->state, end);
	assert_string_equal(last()->reason, reason);
	assert_string_equal(last()->err, err);
}

static void a_host_shutdown_is_no_failure_whatever_its_message(void **state)
{
	exit_expect(EXIT_CAUSE_HOST_SHUTDOWN, TASK_SHUTDOWN, "host-restart",
		    "other words (exit status 137)");
}

static void a_host_crash_is_known_whatever_its_message(void **state)
{
	exit_expect(EXIT_CAUSE_HOST_CRASH, TASK_FAILED, "host-restart",
		    "other words (exit status 137)");
}

static void a_lack_of_memory_is_known_whatever_its_message(void **state)
{
	exit_expect(EXIT_CAUSE_OUT_OF_MEMORY, TASK_FAILED, "out-of-memory",
		    "task: non-zero exit (137): other words");
}

static void one_that_never_is_healthy_has_failed(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	health_changes(ONE, true);
	/* The exit arrives before the stop completes. Even exit code 0 is a failure. */
	exits(ONE, 0);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "task: non-zero exit (0): unhealthy container");
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_FAILED);
}

static void an_exit_while_health_is_awaited(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	exits(ONE, 3);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "task: non-zero exit (3)");
}

static void health_is_awaited_over_a_restart(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	close_worker();
	open_worker();
	assert_int_equal(fake.n_ops, 0);
	assert_int_equal(last()->state, TASK_STARTING);
	health_changes(ONE, false);
	assert_int_equal(last()->state, TASK_RUNNING);
	/* The container becomes unhealthy while the daemon is down. */
	sandbox(ONE)->unhealthy = true;
	close_worker();
	open_worker();
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_FAILED);
}

static void an_unhealthy_one_is_shut_down_when_it_is_not_wanted(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	assign(ONE, TASK_SHUTDOWN, false);
	health_changes(ONE, true);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
}

static void an_unhealthy_one_is_made_anew_without_managers(void **state)
{
	worker_connected(worker, true);
	begin_with_health();
	health_changes(ONE, false);
	worker_connected(worker, false);
	health_changes(ONE, true);
	exits(ONE, 143);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
	for (int i = 0; i < 1000 && fake.n_ops == 0; i++)
		uv_run(&loop, UV_RUN_ONCE);
	answer(FAKE_KEEP, 0);
	answer(FAKE_PREPARE, 0);
	sandbox(ONE)->starting = true;
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_non_null(strstr(last()->err, "task: non-zero exit (143): unhealthy container"));
}

static void a_start_that_fails_is_a_failure(void **state)
{
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, -ENOEXEC);
	assert_int_equal(last()->state, TASK_FAILED);
}

static void what_may_pass_is_tried_again(void **state)
{
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	answer(FAKE_PREPARE, -EAGAIN);
	assert_int_equal(last()->state, TASK_PREPARING);
	assert_string_equal(last()->err, "because");
	while (fake.n_ops == 0)
		uv_run(&loop, UV_RUN_ONCE);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
}

static void ready_holds_until_running_is_wanted(void **state)
{
	worker_connected(worker, true);
	assign(ONE, TASK_READY, true);
	answer(FAKE_PREPARE, 0);
	assert_int_equal(last()->state, TASK_READY);
	assert_int_equal(fake.n_ops, 0);
	assign(ONE, TASK_RUNNING, false);
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
}

static void shutdown_stops_and_keeps_the_container(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	assign(ONE, TASK_SHUTDOWN, false);
	answer(FAKE_STOP, 0);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
	assert_int_equal(fake.removes, 0);
	assert_int_equal(worker_task_count(worker), 1);
}

static void remove_and_gone_take_all_away(void **state)
{
	struct session_assign none = {.complete = true};

	worker_connected(worker, true);
	run_to_running(ONE);
	assign(ONE, TASK_REMOVE, false);
	answer(FAKE_STOP, 0);
	answer(FAKE_REMOVE, 0);
	assert_int_equal(worker_task_count(worker), 1); /* until the managers delete it */
	worker_assign(worker, &none);
	assert_int_equal(worker_task_count(worker), 0);
	run_to_running(TWO);
	assign(TWO, TASK_SHUTDOWN, false);
	worker_assign(worker, &none);
	answer(FAKE_STOP, 0);
	answer(FAKE_REMOVE, 0);
	assert_int_equal(worker_task_count(worker), 0);
}

static void not_yet_started_is_not_stopped(void **state)
{
	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	assign(ONE, TASK_SHUTDOWN, false); /* while it is being prepared */
	answer(FAKE_PREPARE, 0);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
	assert_int_equal(fake.starts, 0);
	assert_int_equal(fake.stops, 0);
}

/*
 * A pull can take minutes, so its progress is reported and it is cancelled when no longer wanted.
 */
static void preparing_says_how_far_it_is_and_ends_when_unwanted(void **state)
{
	const struct runner_state doing = {.doing = "pulling img: 40 %", .downloading = true};

	worker_connected(worker, true);
	assign(ONE, TASK_RUNNING, true);
	fake.changed(fake.changed_arg, ONE, &doing);
	assert_int_equal(last()->state, TASK_PREPARING);
	assert_string_equal(last()->message, "pulling img: 40 %");
	assert_true(last()->downloading);
	assert_int_equal(fake.given_up, 0);
	assign(ONE, TASK_SHUTDOWN, false);
	assert_true(fake.given_up > 0);
	answer(FAKE_PREPARE, -ECANCELED);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
	fake.changed(fake.changed_arg, ONE, &doing); /* late progress is ignored */
	assert_false(last()->downloading);
	assert_int_equal(last()->state, TASK_SHUTDOWN);
}

static void a_restarted_daemon_goes_on(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	close_worker();
	n_reported = 0;
	open_worker();
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
	assert_int_equal(fake.prepares, 1);
	worker_connected(worker, true);
	worker_report_all(worker);
	assert_int_equal(last()->state, TASK_RUNNING);
	exits(ONE, 3);
	assert_int_equal(last()->state, TASK_FAILED);
}

static void an_end_while_the_daemon_was_away_is_seen(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	close_worker();
	sandbox(ONE)->running = false;
	sandbox(ONE)->exit_code = 0;
	open_worker(); /* no manager yet, so the restart policy `any` is applied locally */
	restart_locally();
	assert_int_equal(last()->state, TASK_RUNNING);
}

static void without_managers_the_policy_lives(void **state)
{
	run_to_running(ONE);
	exits(ONE, 1);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
	restart_locally();
	assert_int_equal(last()->state, TASK_RUNNING);
	assert_true(sandbox(ONE)->running);
}

/* The daemon dies after creating the replacement container and before starting it. */
static void a_restart_that_was_cut_short_goes_on(void **state)
{
	run_to_running(ONE);
	exits(ONE, 1);
	await_op();
	answer(FAKE_KEEP, 0);
	answer(FAKE_PREPARE, 0);
	worker_close(worker);
	answer(FAKE_START, -ESHUTDOWN);
	uv_run(&loop, UV_RUN_DEFAULT);
	open_worker();
	await_op();
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	assert_int_equal(last()->restarts->count, 1);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
	assert_true(sandbox(ONE)->running);
}

static void a_manager_that_comes_back_takes_the_restart_over(void **state)
{
	run_to_running(ONE);
	exits(ONE, 1);
	worker_connected(worker, true);
	assert_int_equal(last()->state, TASK_FAILED);
	uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(fake.n_ops, 0);
}

/* Without a template or a record, the worker cannot run the task, so it must be replaced. */
static void a_lost_task_without_a_template_fails(void **state)
{
	struct task t = {.o.id = (char *)ONE,
			 .service = (char *)"svc",
			 .template_version = 3,
			 .node = (char *)"me",
			 .desired = TASK_RUNNING};
	struct session_assign a = {.complete = true, .tasks = {&t, 1}};

	worker_connected(worker, true);
	/* A task that has not started or has already finished is not reported. */
	t.status.state = TASK_ASSIGNED;
	worker_assign(worker, &a);
	t.status.state = TASK_COMPLETE;
	worker_assign(worker, &a);
	assert_int_equal(n_reported, 0);

	t.status.state = TASK_RUNNING;
	worker_assign(worker, &a);
	assert_int_equal(n_reported, 1);
	assert_string_equal(reported_task[0], ONE);
	assert_int_equal(last()->state, TASK_FAILED);
	assert_string_equal(last()->err, "its container is gone");
	assert_null(worker_status(worker, ONE));
	assert_int_equal(fake.n_ops, 0);
}

static void parts_of_an_assignment_take_effect_together(void **state)
{
	struct session_assign end = {.complete = true};

	worker_connected(worker, true);
	run_to_running(ONE);
	end.more = true;
	worker_assign(worker, &end); /* a partial assignment must not stop ONE */
	assert_int_equal(fake.n_ops, 0);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
}

static void secret_comes(const char *id)
{
	struct session_secret s = {.id = (char *)(uintptr_t)id,
				   .data = {(uint8_t *)(uintptr_t) "hunter2", 7}};

	worker_secret(worker, &s);
}

static void a_start_waits_for_its_secret(void **state)
{
	worker_connected(worker, true);
	secret_comes("key"); /* no task uses it yet, so it is dropped */
	assign(ONE, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	assert_null(vault_get(fake.vault, "key"));
	answer(FAKE_START, -ENOKEY);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_STARTING);
	assert_int_equal(fake.n_ops, 0);
	secret_comes("other");
	assert_null(vault_get(fake.vault, "other"));
	secret_comes("key");
	assert_non_null(vault_get(fake.vault, "key"));
	answer(FAKE_START, 0);
	assert_int_equal(worker_status(worker, ONE)->state, TASK_RUNNING);
}

static void a_secret_goes_with_its_last_task(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	secret_comes("key");
	assert_memory_equal(vault_get(fake.vault, "key")->data, "hunter2", 7);
	assign(ONE, TASK_SHUTDOWN, false);
	assert_non_null(vault_get(fake.vault, "key"));
	answer(FAKE_STOP, 0);
	assert_null(vault_get(fake.vault, "key"));
}

static bool has_left;

static void on_left(void *arg)
{
	has_left = true;
}

static void leaving_takes_everything_down(void **state)
{
	worker_connected(worker, true);
	run_to_running(ONE);
	worker_leave(worker, on_left, NULL);
	answer(FAKE_STOP, 0);
	assert_false(has_left);
	answer(FAKE_REMOVE, 0);
	assert_true(has_left);
	assign(TWO, TASK_RUNNING, false); /* the managers do not know yet that the node has left */
	assert_int_equal(worker_task_count(worker), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKER_TEST(a_task_runs_and_finishes),
		WORKER_TEST(failures_are_told_apart),
		WORKER_TEST(one_that_has_ended_does_not_run_again),
		WORKER_TEST(a_task_runs_once_it_is_healthy),
		WORKER_TEST(one_that_never_is_healthy_has_failed),
		WORKER_TEST(a_host_shutdown_is_no_failure_whatever_its_message),
		WORKER_TEST(a_host_crash_is_known_whatever_its_message),
		WORKER_TEST(a_lack_of_memory_is_known_whatever_its_message),
		WORKER_TEST(an_exit_while_health_is_awaited),
		WORKER_TEST(health_is_awaited_over_a_restart),
		WORKER_TEST(an_unhealthy_one_is_shut_down_when_it_is_not_wanted),
		WORKER_TEST(an_unhealthy_one_is_made_anew_without_managers),
		WORKER_TEST(a_start_that_fails_is_a_failure),
		WORKER_TEST(what_may_pass_is_tried_again),
		WORKER_TEST(ready_holds_until_running_is_wanted),
		WORKER_TEST(shutdown_stops_and_keeps_the_container),
		WORKER_TEST(remove_and_gone_take_all_away),
		WORKER_TEST(not_yet_started_is_not_stopped),
		WORKER_TEST(preparing_says_how_far_it_is_and_ends_when_unwanted),
		WORKER_TEST(a_restarted_daemon_goes_on),
		WORKER_TEST(an_end_while_the_daemon_was_away_is_seen),
		WORKER_TEST(without_managers_the_policy_lives),
		WORKER_TEST(a_restart_that_was_cut_short_goes_on),
		WORKER_TEST(a_manager_that_comes_back_takes_the_restart_over),
		WORKER_TEST(a_lost_task_without_a_template_fails),
		WORKER_TEST(parts_of_an_assignment_take_effect_together),
		WORKER_TEST(a_start_waits_for_its_secret),
		WORKER_TEST(a_secret_goes_with_its_last_task),
		WORKER_TEST(leaving_takes_everything_down),
	};

	return RUN_TESTS(tests);
}
