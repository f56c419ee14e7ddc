/*
 * Tests that a verdict concerns only its own change, with and without the managers' record.
 */
#include "model/service/verdict.h"
#include "model/value/labels.h"

#include "base/clock.h"
#include "base/mem.h"
#include "unit/test.h"

static struct {
	uint64_t replicas;
	struct replicated_mode mode;
	struct service s;
	struct update_status u;
	struct deployment d;
	struct task task;
	struct verdict v;
	struct verdict_input in;
} rig;

static bool node_is_up(const char *node, void *data)
{
	return true;
}

/* Sets up a service at version 10 with one running task. */
static void rig_up(void)
{
	verdict_done(&rig.v);
	memset(&rig, 0, sizeof rig);
	rig.replicas = 1;
	rig.mode.replicas = &rig.replicas;
	rig.s.spec.mode.replicated = &rig.mode;
	rig.s.o.version.index = 10;
	rig.task = (struct task){.slot = 1, .desired = TASK_RUNNING, .status.state = TASK_RUNNING};
	rig.in = (struct verdict_input){
		.service = &rig.s, .tasks = &rig.task, .n_tasks = 1, .node_is_up = node_is_up};
}

static void change(void)
{
	verdict_begin(&rig.v, &rig.s, &rig.s.spec);
	rig.s.o.version.index++;
}

static void update(enum update_state state, int64_t started)
{
	rig.u = (struct update_status){.state = state, .started = started};
	rig.s.update_status = &rig.u;
}

static void deployment(enum deployment_state state, uint64_t version, uint64_t request)
{
	rig.d = (struct deployment){.state = state, .version = version, .request_version = request};
	rig.s.deployment = &rig.d;
}

static enum verdict_result after(int64_t seconds)
{
	rig.in.now_ns += seconds * NS_PER_SEC;
	return verdict_take(&rig.v, &rig.in);
}

static void an_earlier_rollback_does_not_count(void **state)
{
	for (int recorded = 0; recorded < 2; recorded++) {
		rig_up();
		update(UPDATE_ROLLBACK_COMPLETED, 1);
		if (recorded)
			deployment(DEPLOYMENT_FAILED, 8, 7);
		change();
		assert_int_equal(after(1), VERDICT_WAIT);
		assert_int_equal(after(5), VERDICT_SUCCEEDED);
	}
}

static void a_rollback_in_progress_is_joined(void **state)
{
	rig_up();
	update(UPDATE_ROLLBACK_STARTED, 1);
	change();
	assert_int_equal(after(1), VERDICT_WAIT);
	update(UPDATE_ROLLBACK_COMPLETED, 1);
	assert_int_equal(after(1), VERDICT_SUCCEEDED);
}

static void its_own_rollback_fails_once_it_has_ended(void **state)
{
	for (int recorded = 0; recorded < 2; recorded++) {
		rig_up();
		change();
		update(UPDATE_UPDATING, 2);
		if (recorded)
			deployment(DEPLOYMENT_PROGRESSING, 11, 10);
		assert_int_equal(after(1), VERDICT_WAIT);
		rig.s.spec.task.force_update++;
		rig.d.state = DEPLOYMENT_FAILED;
		rig.d.rolled_back = true;
		update(UPDATE_ROLLBACK_STARTED, 3);
		assert_int_equal(after(60), VERDICT_WAIT);
		update(UPDATE_ROLLBACK_COMPLETED, 3);
		assert_int_equal(after(1), VERDICT_FAILED);
	}
}

static void the_success_of_a_later_change_does_not_count(void **state)
{
	rig_up();
	change();
	deployment(DEPLOYMENT_SUCCEEDED, 13, 12);
	assert_int_equal(after(1), VERDICT_SUPERSEDED);

	rig_up();
	change();
	update(UPDATE_UPDATING, 2);
	assert_int_equal(after(1), VERDICT_WAIT);
	update(UPDATE_COMPLETED, 3);
	assert_int_equal(after(1), VERDICT_SUPERSEDED);
}

static void a_moved_tag_belongs_to_the_change_that_checked_it(void **state)
{
	rig_up();
	deployment(DEPLOYMENT_SUCCEEDED, 8, 0);
	change();
	rig.in.image_check = true;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(60), VERDICT_WAIT);
	rig.in.image_check = false;
	deployment(DEPLOYMENT_PROGRESSING, 12, 0);
	assert_int_equal(after(1), VERDICT_WAIT);
	deployment(DEPLOYMENT_SUCCEEDED, 14, 0);
	assert_int_equal(after(1), VERDICT_SUPERSEDED);
}

static void scaling_ignores_updates_but_not_other_scaling(void **state)
{
	rig_up();
	rig.v.kind = VERDICT_OF_SCALING;
	change();
	update(UPDATE_PAUSED, 2);
	deployment(DEPLOYMENT_FAILED, 13, 12);
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(5), VERDICT_SUCCEEDED);
	rig.replicas++;
	assert_int_equal(after(1), VERDICT_SUPERSEDED);
}

static void a_change_of_ports_succeeds_only_when_they_are_allocated(void **state)
{
	struct port_config before = {.target = 80, .published = 8080};
	struct port_config wanted = {.target = 80, .published = 8081};
	struct endpoint_spec spec = {.ports = {.v = &wanted, .n = 1}};
	struct endpoint *has = &rig.s.endpoint;

	for (size_t had = 0; had < 2; had++) {
		rig_up();
		has->ports.v = has->spec.ports.v = &before;
		has->ports.n = has->spec.ports.n = had;
		rig.s.spec.endpoint = &spec;
		change();
		deployment(DEPLOYMENT_SUCCEEDED, 11, 10);
		assert_int_equal(after(1), VERDICT_WAIT);
		has->ports.v = has->spec.ports.v = &wanted;
		has->ports.n = has->spec.ports.n = 1;
		assert_int_equal(after(1), VERDICT_SUCCEEDED);
	}
}

static void restarts_are_neither_progress_nor_stability(void **state)
{
	rig_up();
	rig.v.deadline = 30 * NS_PER_SEC;
	for (; rig.task.o.created < 30; rig.task.o.created++)
		assert_int_equal(after(1), VERDICT_WAIT);
	rig.task.status.unready = true;
	assert_int_equal(after(1), VERDICT_STALLED);
}

/* Dates the service's last write at 100 s, and its task at `task_s`. */
static void dates_set(int64_t task_s)
{
	rig.s.o.updated = 100 * NS_PER_SEC;
	rig.task.o.created = rig.task.o.updated = task_s * NS_PER_SEC;
}

static void a_task_is_monitored_for_the_rest_of_its_period(void **state)
{
	static const int64_t cases[][2] = {{10, 0}, {95, 0}, {98, 3}, {100, 5}, {101, 5}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		rig_up();
		dates_set(cases[i][0]);
		rig.in.wall_ns = 1000 * NS_PER_SEC; /* a follower's clock may be wrong */
		change();
		assert_int_equal(after(1), cases[i][1] ? VERDICT_WAIT : VERDICT_SUCCEEDED);
		assert_int_equal(rig.v.stable_in, cases[i][1] * NS_PER_SEC);
	}
}

static void a_state_from_before_the_change_decides_nothing(void **state)
{
	rig_up();
	dates_set(10);
	change();
	rig.s.o.version.index--;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(60), VERDICT_WAIT);
	rig.v.deadline = 30 * NS_PER_SEC;
	assert_int_equal(after(60), VERDICT_STALLED);
	rig.s.o.version.index++;
	assert_int_equal(after(1), VERDICT_SUCCEEDED);
}

static void an_old_task_that_was_not_ready_is_monitored_again(void **state)
{
	rig_up();
	dates_set(10);
	change();
	rig.task.status.unready = true;
	assert_int_equal(after(1), VERDICT_WAIT);
	rig.task.status.unready = false;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(4), VERDICT_WAIT);
	assert_int_equal(after(1), VERDICT_SUCCEEDED);
}

static void an_unchanged_service_monitors_tasks_that_its_deployment_has_not(void **state)
{
	static const int64_t cases[][3] = {{101, 103, 0}, {103, 104, 4}, {103, 108, 0}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		rig_up();
		dates_set(cases[i][0]);
		deployment(DEPLOYMENT_SUCCEEDED, 8, 0);
		rig.d.completed = 102 * NS_PER_SEC;
		rig.in.wall_ns = cases[i][1] * NS_PER_SEC;
		verdict_begin(&rig.v, &rig.s, NULL);
		verdict_begin_stack(&rig.v, &rig.s, true);
		assert_int_equal(after(1), cases[i][2] ? VERDICT_WAIT : VERDICT_SUCCEEDED);
		assert_int_equal(rig.v.stable_in, cases[i][2] * NS_PER_SEC);
	}
}

static void a_long_stop_and_the_rollback_delay_extend_the_deadline(void **state)
{
	static int64_t grace = 600 * NS_PER_SEC;
	static struct container_spec container = {.stop_grace = &grace};
	static struct update_config rollback = {.delay = 600 * NS_PER_SEC};

	rig_up();
	rig.v.kind = VERDICT_OF_ROLLBACK;
	rig.v.deadline = 30 * NS_PER_SEC;
	rig.s.spec.task.container = &container;
	rig.s.spec.rollback = &rollback;
	rig.task.status.state = TASK_READY;
	update(UPDATE_ROLLBACK_STARTED, 2);
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(1200), VERDICT_WAIT);
	assert_int_equal(after(30), VERDICT_STALLED);
}

static void the_monitor_period_does_not_use_up_the_deadline(void **state)
{
	static struct update_config config = {.monitor = 600 * NS_PER_SEC};

	rig_up();
	rig.v.deadline = 30 * NS_PER_SEC;
	rig.s.spec.update = &config;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(300), VERDICT_WAIT);
	rig.replicas++;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(30), VERDICT_STALLED);
}

static void held_canaries_end_the_wait_unless_promotion_is_automatic(void **state)
{
	static struct canary_status canary = {.desired = 1, .ready = 1, .promote_at = 1};

	rig_up();
	rig.v.deadline = NS_PER_SEC;
	change();
	deployment(DEPLOYMENT_HOLDING, 11, 10);
	rig.d.canary = &canary;
	assert_int_equal(after(1), VERDICT_WAIT);
	assert_int_equal(after(3600), VERDICT_WAIT);
	canary.promote_at = 0;
	assert_int_equal(after(1), VERDICT_HELD);
}

static void only_a_forced_run_of_a_scheduled_job_is_awaited(void **state)
{
	for (uint64_t force = 0; force < 2; force++) {
		struct job_status job = {0};
		struct job_mode mode = {0};

		rig_up();
		rig.s.spec.mode = (struct service_mode){.replicated_job = &mode};
		rig.s.job = &job;
		strmap_set(&rig.s.spec.labels, SCHEDULE_LABEL, "@hourly");
		change();
		job.last_execution = 1;
		rig.s.spec.task.force_update = force;
		assert_int_equal(after(1), force ? VERDICT_WAIT : VERDICT_SCHEDULED);
		strmap_done(&rig.s.spec.labels);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_earlier_rollback_does_not_count),
		TEST(a_rollback_in_progress_is_joined),
		TEST(its_own_rollback_fails_once_it_has_ended),
		TEST(the_success_of_a_later_change_does_not_count),
		TEST(a_moved_tag_belongs_to_the_change_that_checked_it),
		TEST(scaling_ignores_updates_but_not_other_scaling),
		TEST(a_change_of_ports_succeeds_only_when_they_are_allocated),
		TEST(restarts_are_neither_progress_nor_stability),
		TEST(a_task_is_monitored_for_the_rest_of_its_period),
		TEST(a_state_from_before_the_change_decides_nothing),
		TEST(an_old_task_that_was_not_ready_is_monitored_again),
		TEST(an_unchanged_service_monitors_tasks_that_its_deployment_has_not),
		TEST(a_long_stop_and_the_rollback_delay_extend_the_deadline),
		TEST(the_monitor_period_does_not_use_up_the_deadline),
		TEST(held_canaries_end_the_wait_unless_promotion_is_automatic),
		TEST(only_a_forced_run_of_a_scheduled_job_is_awaited),
	};

	return RUN_TESTS(tests);
}
