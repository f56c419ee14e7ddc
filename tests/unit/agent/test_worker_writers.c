/*
 * Tests that the worker never runs two tasks of a slot on the same data, unless that is requested.
 */
#include "unit/agent/worker_rig.h"

#include "model/problem/reason.h"
#include "model/value/labels.h"

struct writer {
	const char *id, *service, *type, *source;
	uint64_t slot;
	bool read_only, sticky, cache, canary;
	enum task_overlap overlap;
	const char *name; /* of its service; "db" by default */
};

static const struct writer first = {ONE,    "old", "volume",
				    "data", 1,     .overlap = TASK_OVERLAP_FORBIDDEN};
static const struct writer second = {TWO,    "new", "volume",
				     "data", 1,     .overlap = TASK_OVERLAP_FORBIDDEN};

/* The services have different IDs but the same name, as after a removal. */
static void writer_assign(const struct writer *w, enum task_state desired, bool complete)
{
	struct mount m = {.type = (char *)(uintptr_t)w->type,
			  .source = (char *)(uintptr_t)w->source,
			  .target = (char *)"/data",
			  .read_only = w->read_only};
	struct container_spec container = {.image = (char *)"img", .mounts = {&m, 1}};
	struct restart_policy policy = {.delay = &(int64_t){1000000}};
	struct template tpl = {.service = (char *)(uintptr_t)w->service,
			       .service_name = (char *)(uintptr_t)(w->name ? w->name : "db"),
			       .spec = {.container = &container, .restart = &policy}};
	struct task t = {.o.id = (char *)(uintptr_t)w->id,
			 .service = tpl.service,
			 .slot = w->slot,
			 .node = (char *)"me",
			 .status.state = TASK_ASSIGNED,
			 .desired = desired,
			 .update = w->canary ? &(struct update_mark){.canary = true} : NULL,
			 .overlap = w->overlap};

	if (w->sticky || w->cache)
		strmap_set(&tpl.service_labels, STICKY_LABEL, w->sticky ? "true" : "false");
	worker_assign(worker, &(struct session_assign){.complete = complete,
						       .confirmed = true,
						       .tasks = {&t, 1},
						       .templates = {&tpl, 1}});
	strmap_done(&tpl.service_labels);
}

static void writer_run(const struct writer *w)
{
	writer_assign(w, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
}

/* Completes the newest operation, which is the preparation, ahead of a stop. */
static void prepared(void)
{
	struct fake_op op = fake.ops[0];

	fake.ops[0] = fake.ops[fake.n_ops - 1];
	fake.ops[fake.n_ops - 1] = op;
	answer(FAKE_PREPARE, 0);
}

static void assert_waits_for_the_stop(void)
{
	prepared();
	assert_int_equal(fake.starts, 1);
	assert_int_equal(worker_status(worker, TWO)->state, TASK_READY);
	assert_string_equal(worker_status(worker, TWO)->reason, REASON_VOLUME_IN_USE);
	assert_non_null(strstr(worker_status(worker, TWO)->err, ONE));
	answer(FAKE_STOP, 0);
	await_op();
	answer(FAKE_START, 0);
	assert_int_equal(worker_status(worker, TWO)->state, TASK_RUNNING);
	assert_null(worker_status(worker, TWO)->err);
}

static void a_task_waits_for_one_that_the_managers_no_longer_know(void **state)
{
	writer_run(&first);
	writer_assign(&second, TASK_RUNNING, true);
	assert_waits_for_the_stop();
}

static void a_renamed_service_waits_for_a_task_that_stops_on_its_sticky_volume(void **state)
{
	for (int sticky = 0; sticky <= 3; sticky++) {
		struct writer old = first, renamed = second;

		old.sticky = sticky & 1;
		renamed.sticky = sticky & 2;
		old.cache = sticky == 2;
		renamed.cache = sticky == 1;
		renamed.name = "postgres";
		writer_run(&old);
		writer_assign(&renamed, TASK_RUNNING, true);
		assert_waits_for_the_stop();
		(void)teardown(NULL);
		(void)setup(NULL);
	}
}

static void services_that_are_not_sticky_do_not_wait_for_each_other(void **state)
{
	struct writer old = first, renamed = second;

	old.cache = renamed.cache = true;
	renamed.name = "postgres";
	writer_run(&old);
	writer_assign(&renamed, TASK_RUNNING, true);
	prepared();
	assert_int_equal(fake.starts, 2);
	while (fake.n_ops)
		answer(fake.ops[0].kind, 0);
}

static void a_local_restart_waits_for_the_other_writer(void **state)
{
	writer_run(&first);
	writer_assign(&second, TASK_RUNNING, false);
	prepared();
	exits(ONE, 1);
	while (fake.n_ops < 2) /* the second starts while the first one's container is set aside */
		uv_run(&loop, UV_RUN_ONCE);
	for (int i = 0; i < 2; i++)
		answer(fake.ops[0].kind, 0);
	assert_true(sandbox(TWO)->running);
	answer(FAKE_PREPARE, 0);
	assert_int_equal(fake.starts, 2);
	assert_string_equal(worker_status(worker, ONE)->reason, REASON_VOLUME_IN_USE);
}

static void only_one_of_two_tasks_is_revived_after_a_reboot(void **state)
{
	writer_assign(&first, TASK_RUNNING, true);
	writer_assign(&second, TASK_RUNNING, false);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	*sandbox(ONE) = (struct fake_box){.task = ONE, .exists = true, .started = true};
	reopen_worker();
	while (!sandbox(ONE)->running && !sandbox(TWO)->running) {
		await_op();
		answer(fake.ops[0].kind, 0);
	}
	for (int i = 0; i < 20; i++) {
		uv_run(&loop, UV_RUN_ONCE);
		while (fake.n_ops)
			answer(fake.ops[0].kind, 0);
	}
	assert_int_equal(sandbox(ONE)->running + sandbox(TWO)->running, 1);
}

/* Returns whether `b` starts while `a` runs and is wanted. */
static bool overlaps(struct writer a, struct writer b)
{
	bool ret;

	writer_run(&a);
	writer_assign(&b, TASK_RUNNING, false);
	answer(FAKE_PREPARE, 0);
	ret = fake.n_ops > 0;
	if (ret)
		answer(FAKE_START, 0);
	(void)teardown(NULL);
	(void)setup(NULL);
	return ret;
}

static void only_common_writable_data_of_a_slot_counts(void **state)
{
	struct writer a = first, b = second;

	assert_false(overlaps(a, b));
	b.slot = 2;
	assert_true(overlaps(a, b));
	b = second;
	b.read_only = true;
	assert_true(overlaps(a, b));
	b = second;
	a.source = b.source = "data-{{.Task.ID}}";
	assert_true(overlaps(a, b));
	a.source = "data-1";
	b.source = "data-{{.Task.Slot}}";
	assert_false(overlaps(a, b));
	a.type = b.type = "bind";
	a.source = "/srv/db/";
	b.source = "/srv/db/data";
	assert_false(overlaps(a, b));
	b.source = "/srv/db2";
	assert_true(overlaps(a, b));
	a.source = b.source = "/var/run/docker.sock";
	assert_true(overlaps(a, b));
}

static void a_requested_overlap_does_not_wait(void **state)
{
	struct writer a = first, b = second;

	b.overlap = TASK_OVERLAP_ALLOWED;
	assert_true(overlaps(a, b));
	b.overlap = TASK_OVERLAP_UNKNOWN; /* start-first under an earlier release */
	assert_true(overlaps(a, b));
	b.sticky = true;
	assert_false(overlaps(a, b));
	b = second;
	b.canary = true;
	assert_true(overlaps(a, b));
	a.canary = true;
	assert_true(overlaps(a, second));
}

static void under_an_earlier_release_a_task_waits_for_one_that_stops(void **state)
{
	struct writer b = second;

	b.overlap = TASK_OVERLAP_UNKNOWN;
	writer_run(&first);
	writer_assign(&first, TASK_SHUTDOWN, false);
	writer_assign(&b, TASK_RUNNING, false);
	assert_waits_for_the_stop();
}

static void a_task_waits_for_one_that_stops_on_an_unnamed_volume(void **state)
{
	struct writer a = first, b = second;

	a.source = b.source = NULL;
	b.overlap = TASK_OVERLAP_UNKNOWN;
	assert_true(overlaps(a, b)); /* as in a start-first update */
	writer_run(&a);
	writer_assign(&b, TASK_RUNNING, true);
	assert_waits_for_the_stop();
}

static void a_written_unnamed_volume_has_one_writer(void **state)
{
	const struct strs written = {(char *[]){(char *)"/data"}, 1};
	struct writer a = first, b = second;
	struct runner_state running;

	a.source = b.source = NULL;
	assert_true(overlaps(a, b));
	writer_run(&a);
	running = box_state(sandbox(ONE));
	running.written_volumes = &written;
	fake.changed(fake.changed_arg, ONE, &running);
	assert_string_equal(worker_status(worker, ONE)->container->written_volumes.v[0], "/data");
	writer_assign(&b, TASK_RUNNING, false);
	prepared();
	assert_string_equal(worker_status(worker, TWO)->reason, REASON_VOLUME_IN_USE);
	b.overlap = TASK_OVERLAP_ALLOWED;
	writer_assign(&b, TASK_RUNNING, false);
	await_op();
	answer(FAKE_START, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKER_TEST(a_task_waits_for_one_that_the_managers_no_longer_know),
		WORKER_TEST(a_renamed_service_waits_for_a_task_that_stops_on_its_sticky_volume),
		WORKER_TEST(services_that_are_not_sticky_do_not_wait_for_each_other),
		WORKER_TEST(a_local_restart_waits_for_the_other_writer),
		WORKER_TEST(only_one_of_two_tasks_is_revived_after_a_reboot),
		WORKER_TEST(only_common_writable_data_of_a_slot_counts),
		WORKER_TEST(a_requested_overlap_does_not_wait),
		WORKER_TEST(under_an_earlier_release_a_task_waits_for_one_that_stops),
		WORKER_TEST(a_task_waits_for_one_that_stops_on_an_unnamed_volume),
		WORKER_TEST(a_written_unnamed_volume_has_one_writer),
	};

	return RUN_TESTS(tests);
}
