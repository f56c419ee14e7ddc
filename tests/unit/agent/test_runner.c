/*
 * Tests of what can interrupt a task's start: a role change, and the loss of a lease.
 *
 * For a role change, the worker is closed with operations in flight, and a new one is opened on the
 * same engine. The tests use real containers and need root.
 */
#include "unit/agent/engine_rig.h"

#include "agent/engine/volumes/engine_writers.h"
#include "agent/worker/runner_engine.h"
#include "agent/worker/worker.h"
#include "base/clock_boot.h"
#include "base/str.h"
#include "model/problem/reason.h"

#define TASK "1000000000000000000000000"

static struct runner_engine *runner;
static struct worker *worker;
static char path_of_db[96];
static enum task_state state, awaited;
static bool reached, awaits_lease;
static struct mount volume; /* of the task, if it has a source */

static void on_report(void *arg, const char *task, const struct task_status *status)
{
	(void)arg;
	assert_string_equal(task, TASK);
	if (status->err && *status->err)
		print_message("%s: %s\n", status->message, status->err);
	state = status->state;
	awaits_lease = str_same(status->reason, REASON_LEASE);
	reached |= state == awaited || task_state_final(state);
}

static void open_worker(void)
{
	struct worker_config c = {.loop = &rig.loop,
				  .runner = runner_engine_runner(runner),
				  .db_path = path_of_db,
				  .report = on_report};
	struct err e = ERR_INIT;

	assert_ok(worker_open(&worker, &c, &e), &e);
	worker_connected(worker, true);
}

static void assign(const char *command)
{
	struct container_spec container = {.image = (char *)"busybox",
					   .mounts = {&volume, volume.source != NULL}};
	struct network_attachment host = {.target = (char *)"host"};
	struct template tpl = {.service = (char *)"svc",
			       .service_name = (char *)"svc",
			       .spec = {.container = &container, .networks = {&host, 1}},
			       .o.id = (char *)"svc.1"};
	struct task t = {.o.id = (char *)TASK,
			 .service = (char *)"svc",
			 .node = (char *)"me",
			 .slot = 1,
			 .desired = TASK_RUNNING,
			 .status.state = TASK_ASSIGNED};
	struct session_assign a = {.complete = true, .tasks = {&t, 1}, .templates = {&tpl, 1}};

	strs_add(&container.command, "sh");
	strs_add(&container.command, "-c");
	strs_add(&container.command, command);
	worker_assign(worker, &a);
	strs_done(&container.command);
}

static void until(enum task_state what)
{
	awaited = what;
	reached = state == what;
	rig_until(&reached);
	assert_int_equal(state, what);
}

static void assert_one_runs(void)
{
	struct engine_info info;

	engine_info(rig.engine, &info);
	assert_int_equal(info.total, 1);
	assert_int_equal(engine_container_of_task(rig.engine, TASK)->status, CONTAINER_RUNNING);
}

static void on_left(void *arg)
{
	*(bool *)arg = true;
}

static void change_while(enum task_state during)
{
	const struct task_node node = {.id = "me", .hostname = "here", .os = "linux"};
	bool left = false;

	(void)snprintf(path_of_db, sizeof path_of_db, "%s/worker-%d.db", rig.dir, (int)during);
	state = TASK_NEW;
	runner = runner_engine_new(rig.engine, &node);
	open_worker();
	assign("while :; do sleep 1; done");
	until(during);
	/* Reopen twice, the second time before the event loop has run. */
	for (int i = 0; i < 2; i++) {
		worker_close(worker);
		open_worker();
	}
	assign("while :; do sleep 1; done"); /* as the new session would */
	until(TASK_RUNNING);
	assert_one_runs();
	worker_leave(worker, on_left, &left);
	rig_until(&left);
	assert_int_equal(state, TASK_RUNNING); /* no other state was reported */
	worker_close(worker);
	runner_engine_free(runner);
}

static void what_is_being_made_is_taken_over(void **s)
{
	(void)s;
	change_while(TASK_PREPARING);
}

static void what_is_being_started_is_taken_over(void **s)
{
	(void)s;
	change_while(TASK_STARTING);
}

#define LOOP_UNTIL(condition)                                               \
	for (uint64_t end = clock_mono_ms() + RIG_TIMEOUT_MS; !(condition); \
	     uv_run(&rig.loop, UV_RUN_NOWAIT))                              \
	assert_true(clock_mono_ms() < end)

static bool is_starting(void)
{
	const struct container *c = engine_container_of_task(rig.engine, TASK);

	return c && c->phase != PHASE_STOPPED;
}

static void a_start_that_loses_its_lease_waits_for_it(void **s)
{
	const struct task_node node = {.id = "me", .hostname = "here", .os = "linux"};
	CLEANUP(strmap_done) struct strmap volumes = {0};
	bool left = false;

	volume = (struct mount){
		.type = (char *)"volume", .source = (char *)"leased", .target = (char *)"/data"};
	strmap_set(&volumes, volume.source, "");
	(void)snprintf(path_of_db, sizeof path_of_db, "%s/worker-lease.db", rig.dir);
	state = TASK_NEW;
	runner = runner_engine_new(rig.engine, &node);
	open_worker();
	assign("while :; do sleep 1; done");
	LOOP_UNTIL(is_starting());
	engine_writers_lease(rig.engine, "lease", &volumes, 0);
	LOOP_UNTIL(awaits_lease || state >= TASK_RUNNING);
	assert_true(awaits_lease);
	engine_writers_lease(rig.engine, "lease", &volumes, clock_boot_ms() + RIG_TIMEOUT_MS);
	until(TASK_RUNNING);
	assert_one_runs();
	worker_leave(worker, on_left, &left);
	rig_until(&left);
	worker_close(worker);
	runner_engine_free(runner);
	volume = (struct mount){0};
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_is_being_made_is_taken_over),
		TEST(what_is_being_started_is_taken_over),
		TEST(a_start_that_loses_its_lease_waits_for_it),
	};

	if (!is_privileged())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	return RUN_TESTS_WITH(tests, rig_setup, rig_teardown);
}
