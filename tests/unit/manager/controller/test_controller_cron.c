/*
 * Tests of scheduled jobs, with all controllers running.
 *
 * Each scheduled time starts one iteration, even across leader changes. Labels control missed and
 * overlapping runs, and the service records each decision.
 */
#include "model/swarm/status_codes.h"
#include "model/value/labels.h"
#include "unit/manager/controller/controllers.h"

#include "manager/problems/service_problems.h"
#include "model/service/schedule.h"

#define MINUTE (60 * NS_PER_SEC)

static struct controllers *two_nodes(void)
{
	struct controllers *c = controllers_new(1);

	node_add(c, "n1", 4 * CPU, 8 * GIB);
	node_add(c, "n2", 4 * CPU, 8 * GIB);
	c->now = 1700006400 * NS_PER_SEC; /* on the hour */
	return c;
}

/* Returns a job that has never run. `labels` alternates keys and values, and ends with NULL. */
static struct service *job(struct controllers *c, const char *cron, const char *const *labels)
{
	struct service *s = service_job_make(c, "job", 1, 2);

	strmap_set(&s->spec.labels, SCHEDULE_LABEL, cron);
	for (; labels && *labels; labels += 2)
		strmap_set(&s->spec.labels, labels[0], labels[1]);
	s->job->last_execution = 0;
	s->job->schedule = xcalloc(1, sizeof *s->job->schedule);
	s->job->schedule->since = c->now;
	return s;
}
#define LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})

static const struct job_status *status(const struct controllers *c)
{
	return store_service(c->store, "job")->job;
}

static uint64_t looked_at;

static bool is_complete(const struct task *t)
{
	return t->status.state == TASK_COMPLETE && task_iteration(t) == looked_at;
}

static bool is_live(const struct task *t)
{
	return task_is_live(t) && task_iteration(t) == looked_at;
}

static enum task_state fate_runs(struct controllers *c, const struct task *t)
{
	return t->desired == TASK_READY ? TASK_READY : TASK_RUNNING;
}

static void each_time_starts_one_iteration(void **state)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "*/10 * * * *", NULL));
	controllers_pass(c, 9 * MINUTE);
	assert_int_equal(tasks_count(c, "job", is_any), 0);
	assert_int_equal(controllers_settle(c), (1700006400 + 600) * NS_PER_SEC);
	for (uint64_t i = 0; i < 5; i++) {
		controllers_reset(c); /* a leader change makes no difference */
		controllers_pass(c, i == 0 ? MINUTE : 10 * MINUTE);
		looked_at = i;
		assert_int_equal(service_iteration(store_service(c->store, "job")), i);
		assert_int_equal(status(c)->last_execution,
				 (1700006400 + 600 * (int64_t)(i + 1)) * NS_PER_SEC);
		assert_int_equal(tasks_count(c, "job", is_complete), 2);
	}
	assert_string_equal(status(c)->schedule->decision, "iteration 4 was started");
	service_remove(c, "job");
	controllers_pass(c, NS_PER_SEC);
	assert_true(controllers_settle(c) == CONTROLLER_IDLE);
	controllers_free(c);
}

static void a_global_job_waits_too(void **state)
{
	struct controllers *c = two_nodes();
	struct service *s = job(c, "@hourly", NULL);

	table_free(&job_mode_table, s->spec.mode.replicated_job);
	s->spec.mode.replicated_job = NULL;
	s->spec.mode.global_job = xcalloc(1, sizeof(struct empty));
	service_add(c, s);
	controllers_pass(c, 59 * MINUTE);
	assert_int_equal(tasks_count(c, "job", is_any), 0);
	controllers_pass(c, MINUTE);
	assert_int_equal(tasks_count(c, "job", is_any), 2);
	controllers_free(c);
}

/* Simulates three hours without a leader. */
static void missed(const char *policy, uint64_t iterations, const char *decision)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "30 * * * *", LABELS("shoal.cron.missed", policy)));
	controllers_pass(c, 31 * MINUTE);
	c->now += 180 * MINUTE;
	controllers_reset(c);
	(void)controllers_quiet(c);
	assert_int_equal(service_iteration(store_service(c->store, "job")), iterations);
	assert_string_equal(status(c)->schedule->decision, decision);
	controllers_reset(c);
	(void)controllers_quiet(c);
	assert_int_equal(service_iteration(store_service(c->store, "job")), iterations);
	controllers_free(c);
}

static void missed_runs_follow_the_policy(void **state)
{
	missed("skip", 0, "skipped: no manager was available at the scheduled time");
	missed("run-once", 1,
	       "iteration 1 was started late: no manager was available at the scheduled time");
	missed("run-once=2h", 1,
	       "iteration 1 was started late: no manager was available at the scheduled time");
}

/* Even run-once skips a time that is older than its limit. */
static void missed_for_too_long(void **state)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "@daily", LABELS("shoal.cron.missed", "run-once=1h")));
	c->now = (1700006400 / 86400 + 1) * 86400 * NS_PER_SEC + 61 * MINUTE;
	(void)controllers_quiet(c);
	assert_int_equal(status(c)->last_execution, 0);
	assert_int_equal(tasks_count(c, "job", is_any), 0);
	controllers_free(c);
}

/* A new leader that takes over within a minute has not missed the time. */
static void a_change_of_leaders_is_no_miss(void **state)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "@hourly", NULL));
	(void)controllers_quiet(c);
	c->now += 60 * MINUTE + 59 * NS_PER_SEC;
	controllers_reset(c);
	(void)controllers_quiet(c);
	assert_string_equal(status(c)->schedule->decision, "iteration 0 was started");
	controllers_free(c);
}

static void overlap_is_forbidden_by_default(void **state)
{
	struct controllers *c = two_nodes();

	looked_at = 0;
	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", NULL));
	controllers_pass(c, 25 * MINUTE);
	assert_string_equal(status(c)->schedule->decision, "skipped: iteration 0 is not complete");
	assert_int_equal(status(c)->schedule->code & UINT8_MAX, SCHEDULE_SKIP_OVERLAP);
	/* One of two completions does not complete the job. */
	task_report(c, task_in(c, "job", 0), TASK_COMPLETE);
	controllers_pass(c, 10 * MINUTE);
	assert_int_equal(service_iteration(store_service(c->store, "job")), 0);
	c->fate = NULL;
	controllers_pass(c, MINUTE);
	assert_int_equal(tasks_count(c, "job", is_complete), 2);
	controllers_pass(c, 10 * MINUTE);
	assert_int_equal(service_iteration(store_service(c->store, "job")), 1);
	controllers_free(c);
}

static void overlap_may_be_allowed(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", LABELS("shoal.cron.overlap", "allow")));
	controllers_pass(c, 25 * MINUTE);
	for (looked_at = 0; looked_at < 2; looked_at++)
		assert_int_equal(tasks_count(c, "job", is_live), 1);
	node_availability(c, "n1", AVAILABILITY_DRAIN);
	node_availability(c, "n2", AVAILABILITY_DRAIN);
	controllers_pass(c, MINUTE);
	looked_at = 0;
	assert_int_equal(tasks_count(c, "job", is_live), 0);
	looked_at = 1;
	assert_int_equal(tasks_count(c, "job", is_live), 1); /* it waits for a node */
	controllers_free(c);
}

static void overlap_may_replace(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", LABELS("shoal.cron.overlap", "replace")));
	controllers_pass(c, 25 * MINUTE);
	looked_at = 0;
	assert_int_equal(tasks_count(c, "job", is_live), 0);
	looked_at = 1;
	assert_int_equal(tasks_count(c, "job", is_live), 1);
	controllers_free(c);
}

static void history_by_label(void **state)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "* * * * *", LABELS("shoal.cron.history", "9")));
	controllers_pass(c, 30 * MINUTE + NS_PER_SEC);
	assert_int_equal(tasks_count(c, "job", is_any), 20);
	controllers_free(c);
}

/* The scheduled hour does not exist in this zone, because daylight saving time begins. */
static void zones_count(void **state)
{
	struct controllers *c = two_nodes();
	const struct zone *z;
	struct err e = ERR_INIT;

	if (zone_find("Europe/Berlin", &z, &e) < 0)
		skip_because("needs tzdata");
	c->now = 1711843200 * NS_PER_SEC; /* 2024-03-31 00:00:00 UTC */
	service_add(c, job(c, "30 2 * * *", LABELS("shoal.cron.timezone", "Europe/Berlin")));
	controllers_pass(c, 90 * MINUTE);
	assert_int_equal(status(c)->last_execution, 1711846800 * NS_PER_SEC);
	controllers_free(c);
}

static void a_pending_replacement_does_not_outlast_its_overlapping_iteration(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", LABELS(SCHEDULE_LABEL ".overlap", "allow")));
	controllers_pass(c, 11 * MINUTE);
	node_state(c, "n1", NODE_DOWN);
	node_state(c, "n2", NODE_DOWN);
	controllers_pass(c, 10 * MINUTE);
	looked_at = 0;
	assert_int_equal(tasks_count(c, "job", is_live), 0);
	controllers_free(c);
}

/* Returns "CODE:REASON" for each problem, with "!" before a critical one. */
static const char *problems(const struct controllers *c)
{
	static char text[256];
	struct problem_list list = {0};
	auto_buf all = BUF_INIT(sizeof text);

	service_problems(c->store, store_service(c->store, "job"), c->now, &list);
	LIST_EACH (p, &list.problems) {
		assert_true(*p->advice);
		(void)buf_addf(&all, "%s%s%s:%s", all.len ? " " : "",
			       p->severity == SEVERITY_CRITICAL ? "!" : "", p->code,
			       str_or_empty(p->reason));
	}
	table_done(&problem_list_table, &list);
	(void)snprintf(text, sizeof text, "%s", buf_text(&all));
	return text;
}

static void label_set(struct controllers *c, const char *name, const char *value)
{
	struct service *s = controllers_edit(c, KIND_SERVICE, "job");

	strmap_set(&s->spec.labels, name, value);
	service_change(c, s);
}

static void a_skipped_run_is_a_problem_until_the_next_one(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", NULL));
	controllers_pass(c, 19 * MINUTE);
	assert_string_equal(problems(c), "");
	controllers_pass(c, 2 * MINUTE);
	assert_string_equal(problems(c), "job-skipped:overlap");
	c->fate = NULL;
	controllers_pass(c, MINUTE);
	assert_string_equal(problems(c), "job-skipped:overlap");
	service_force(c, "job");
	controllers_pass(c, MINUTE);
	assert_string_equal(problems(c), "");
	c->now += 12 * MINUTE;
	controllers_pass(c, MINUTE);
	assert_string_equal(problems(c), "job-skipped:missed");
	controllers_pass(c, 5 * MINUTE);
	assert_string_equal(problems(c), "");
	controllers_free(c);
}

static void missed_runs_are_listed_although_the_latest_was_on_time(void **state)
{
	struct controllers *c = two_nodes();

	service_add(c, job(c, "* * * * *", NULL));
	c->now += 5 * MINUTE;
	controllers_pass(c, 3 * MINUTE);
	assert_string_equal(problems(c), "job-skipped:missed");
	controllers_pass(c, 8 * MINUTE);
	assert_string_equal(problems(c), "");
	controllers_free(c);
}

static void a_run_is_stopped_at_its_timeout_and_not_retried(void **state)
{
	for (int global = 0; global <= 1; global++) {
		struct controllers *c = two_nodes();
		struct service *s = job(c, "@hourly", LABELS(SCHEDULE_TIMEOUT_LABEL, "5m"));

		if (global) {
			table_free(&job_mode_table, TAKE_PTR(s->spec.mode.replicated_job));
			s->spec.mode.global_job = xcalloc(1, sizeof(struct empty));
		}
		c->fate = fate_runs;
		c->many_leaders = true;
		service_add(c, s);
		controllers_pass(c, 65 * MINUTE - NS_PER_SEC);
		assert_running(c, "job", 1 + global);
		controllers_pass(c, NS_PER_SEC);
		assert_running(c, "job", 0);
		controllers_pass(c, 50 * MINUTE);
		assert_int_equal(tasks_count(c, "job", is_any), 1 + global);
		assert_string_equal(problems(c), "!job-failed:timeout");
		c->fate = NULL;
		controllers_pass(c, 30 * MINUTE);
		looked_at = 1;
		assert_int_equal(tasks_count(c, "job", is_complete), 2);
		assert_string_equal(problems(c), "");
		/* A node that joins after the limit waits for the next run, which has one. */
		node_add(c, "n3", CPU, GIB);
		controllers_pass(c, MINUTE);
		assert_int_equal(store_node_task_count(c->store, "n3"), 0);
		controllers_free(c);
	}
}

static enum task_state fate_fails(struct controllers *c, const struct task *t)
{
	return t->desired == TASK_READY ? TASK_READY : TASK_FAILED;
}

static void a_failed_run_stays_a_problem_after_a_change_until_the_next_run(void **state)
{
	struct controllers *c = two_nodes();
	struct service *s = job(c, "@hourly", NULL);

	(void)service_restart(s, RESTART_NONE, 0, 0, 0);
	c->fate = fate_fails;
	service_add(c, s);
	controllers_pass(c, 61 * MINUTE);
	assert_string_equal(problems(c), "!job-failed:exited");
	s = controllers_edit(c, KIND_SERVICE, "job");
	service_constrain(s, "node.id==n2");
	service_change(c, s);
	c->fate = NULL;
	controllers_pass(c, 30 * MINUTE);
	assert_string_equal(problems(c), "!job-failed:exited");
	controllers_pass(c, 30 * MINUTE);
	assert_string_equal(problems(c), "");
	controllers_free(c);
}

static void a_run_that_finds_no_node_times_out(void **state)
{
	struct controllers *c = two_nodes();
	struct service *s = job(c, "@hourly", LABELS(SCHEDULE_TIMEOUT_LABEL, "5m"));

	service_constrain(s, "node.id==none");
	service_add(c, s);
	controllers_pass(c, 66 * MINUTE);
	assert_string_equal(problems(c), "!job-failed:timeout");
	controllers_pass(c, 55 * MINUTE);
	assert_string_equal(status(c)->schedule->decision, "iteration 1 was started");
	controllers_free(c);
}

static void a_step_of_the_clocks_stops_no_run(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "@hourly", LABELS(SCHEDULE_TIMEOUT_LABEL, "5m")));
	controllers_pass(c, 61 * MINUTE);
	controllers_clock_step(c, 30 * MINUTE);
	controllers_pass(c, 4 * MINUTE - NS_PER_SEC);
	assert_running(c, "job", 1);
	controllers_pass(c, NS_PER_SEC);
	assert_running(c, "job", 0);
	controllers_free(c);
}

static void a_timeout_of_one_period_skips_no_run(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", LABELS(SCHEDULE_TIMEOUT_LABEL, "10m")));
	c->now += 10 * MINUTE + 5 * NS_PER_MS;
	controllers_pass(c, 11 * MINUTE);
	looked_at = 1;
	assert_int_equal(tasks_count(c, "job", is_live), 1);
	assert_string_equal(problems(c), "job-failed:timeout");
	controllers_free(c);
}

static void overlapping_runs_time_out_one_by_one(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *",
			   LABELS(SCHEDULE_OVERLAP_LABEL, "allow", SCHEDULE_TIMEOUT_LABEL, "25m")));
	controllers_pass(c, 34 * MINUTE);
	assert_running(c, "job", 3);
	assert_string_equal(problems(c), "");
	controllers_pass(c, 2 * MINUTE);
	assert_running(c, "job", 2);
	assert_string_equal(problems(c), "job-failed:timeout");
	controllers_free(c);
}

static void a_suspended_schedule_starts_nothing_and_makes_up_for_nothing(void **state)
{
	struct controllers *c = two_nodes();

	c->fate = fate_runs;
	service_add(c, job(c, "*/10 * * * *", LABELS(SCHEDULE_MISSED_LABEL, "run-once")));
	controllers_pass(c, 11 * MINUTE);
	label_set(c, SCHEDULE_SUSPEND_LABEL, "true");
	controllers_pass(c, MINUTE);
	assert_running(c, "job", 1);
	c->fate = NULL;
	controllers_pass(c, 60 * MINUTE);
	assert_string_equal(problems(c), "job-suspended:");
	assert_int_equal(schedule_next(store_service(c->store, "job")), 0);
	label_set(c, SCHEDULE_SUSPEND_LABEL, "false");
	controllers_pass(c, 7 * MINUTE);
	assert_int_equal(status(c)->iteration.index, 0);
	assert_string_equal(problems(c), "");
	controllers_pass(c, 2 * MINUTE);
	assert_int_equal(status(c)->iteration.index, 1);
	controllers_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_time_starts_one_iteration),
		TEST(a_global_job_waits_too),
		TEST(missed_runs_follow_the_policy),
		TEST(missed_for_too_long),
		TEST(a_change_of_leaders_is_no_miss),
		TEST(overlap_is_forbidden_by_default),
		TEST(overlap_may_be_allowed),
		TEST(overlap_may_replace),
		TEST(history_by_label),
		TEST(zones_count),
		TEST(a_pending_replacement_does_not_outlast_its_overlapping_iteration),
		TEST(a_skipped_run_is_a_problem_until_the_next_one),
		TEST(missed_runs_are_listed_although_the_latest_was_on_time),
		TEST(a_run_is_stopped_at_its_timeout_and_not_retried),
		TEST(a_failed_run_stays_a_problem_after_a_change_until_the_next_run),
		TEST(a_run_that_finds_no_node_times_out),
		TEST(a_step_of_the_clocks_stops_no_run),
		TEST(a_timeout_of_one_period_skips_no_run),
		TEST(overlapping_runs_time_out_one_by_one),
		TEST(a_suspended_schedule_starts_nothing_and_makes_up_for_nothing),
	};

	return RUN_TESTS(tests);
}
