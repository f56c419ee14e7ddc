/*
 * The worker's work for one task among many, and for a complete set of assignments.
 *
 * Each task has a service of its own, and all share a network and a secret. The runner completes
 * only the operations that a test answers.
 */
#include "growth/work.h"

#include <fcntl.h>
#include <stdio.h>

#include "agent/worker/worker.h"
#include "base/file.h"
#include "base/id.h"

#define TASKS 30
#define ALL_TASKS (TASKS * WORK_GROWTH)
/* The database's part is as large as a walk over many tasks, so the usual limit misses one. */
#define TASK_PERCENT 110

static uv_loop_t loop;
static struct worker *worker;
static char dir[32];

/* ---- The runner ---- */

static struct pending {
	runner_done done;
	void *arg;
} pending[ALL_TASKS + 1];

static size_t task_number(const char *id)
{
	return strtoul(id, NULL, 10);
}

static void on_prepare(void *arg, const struct task *t, const struct template *tpl,
		       runner_done done, void *done_arg)
{
	pending[task_number(t->o.id)] = (struct pending){done, done_arg};
}

static void on_start(void *arg, const struct task *t, const struct template *tpl,
		     const struct vault *vault, runner_done done, void *done_arg)
{
	on_prepare(arg, t, tpl, done, done_arg);
}

static void on_remove(void *arg, const char *task, runner_done done, void *done_arg)
{
	pending[task_number(task)] = (struct pending){done, done_arg};
}

static void on_stop(void *arg, const char *task, int64_t grace, runner_done done, void *done_arg)
{
	on_remove(arg, task, done, done_arg);
}

static void on_task(void *arg, const char *task)
{
}

static void on_inspect(void *arg, const char *task, struct runner_state *ret)
{
	*ret = (struct runner_state){0};
}

static void on_watch(void *arg, runner_changed changed, void *changed_arg)
{
}

static void on_list(void *arg, struct strs *ret)
{
}

static void on_report(void *arg, const char *task, const struct task_status *status)
{
}

static void on_network(void *arg, const struct network *n)
{
}

static void answer(size_t task, int status)
{
	const struct pending p = pending[task];
	const struct runner_state state = {.exists = true};
	struct err e = ERR_INIT;

	assert_non_null(p.done);
	pending[task] = (struct pending){0};
	(void)err_set(&e, status, "not now");
	p.done(p.arg, status, &state, &e);
}

static void open_worker(void)
{
	static const struct runner_ops ops = {.prepare = on_prepare,
					      .give_up = on_task,
					      .start = on_start,
					      .stop = on_stop,
					      .remove = on_remove,
					      .inspect = on_inspect,
					      .watch = on_watch,
					      .list = on_list};
	struct worker_config config = {.loop = &loop,
				       .runner = {.ops = &ops},
				       .report = on_report,
				       .network_set = on_network,
				       .network_gone = on_task};
	auto_free char *path = NULL;
	struct err e = ERR_INIT;

	(void)snprintf(dir, sizeof dir, "/tmp/shoal-worker-XXXXXX");
	assert_non_null(mkdtemp(dir));
	config.db_path = path = xasprintf("%s/db", dir);
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_ok(worker_open(&worker, &config, &e), &e);
	worker_connected(worker, true);
}

static void close_worker(void)
{
	worker_close(worker);
	for (size_t i = 0; i < ARRAY_LEN(pending); i++)
		if (pending[i].done)
			answer(i, 0);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(dir_remove(AT_FDCWD, dir, NULL), 0);
}

/* ---- Assignments ---- */

static char *task_id(size_t number)
{
	return xasprintf("%0*zu", ID_CLUSTER_LEN, number);
}

static void add_task(struct session_assign *a, size_t number, size_t service)
{
	struct task *t = LIST_ADD(&a->tasks);

	t->o.id = task_id(number);
	t->service = task_id(service);
	t->node = xstrdup("node");
	t->status.state = TASK_ASSIGNED;
	t->desired = TASK_RUNNING;
	LIST_ADD(&t->networks)->network = xstrdup("network");
}

/* Assigns the tasks 1 to `n` as a complete set. */
static struct work assign_all(size_t n)
{
	struct session_assign a = {.complete = true};
	struct work work;

	LIST_ADD(&a.networks)->o.id = xstrdup("network");
	for (size_t i = 1; i <= n; i++) {
		struct template *tpl = LIST_ADD(&a.templates);

		tpl->service = task_id(i);
		tpl->spec.container = xcalloc(1, sizeof *tpl->spec.container);
		LIST_ADD(&tpl->spec.container->secrets)->id = xstrdup("secret");
		add_task(&a, i, i);
	}
	work_begin();
	worker_assign(worker, &a);
	work = work_end();
	table_done(&session_assign_table, &a);
	return work;
}

/* Counts the life of task 0, which reuses the template of task `n` and must retry its start. */
static struct work one_life(size_t n)
{
	const struct session_secret secret = {.id = (char *)"secret", .data = {(void *)"x", 1}};
	struct session_assign add = {0}, gone = {0};
	struct work work;

	add_task(&add, 0, n);
	*LIST_ADD(&gone.gone_tasks) = task_id(0);
	work_begin();
	worker_assign(worker, &add);
	answer(0, 0);
	answer(0, -ENOKEY);
	worker_assign(worker, &gone);
	answer(0, 0);
	answer(0, 0);
	work = work_end();
	assert_int_equal(worker_task_count(worker), n);
	worker_secret(worker, &secret);
	table_done(&session_assign_table, &add);
	table_done(&session_assign_table, &gone);
	return work;
}

static void work_grows_only_with_the_assignments(void **state)
{
	struct work all[2], one[2];

	for (size_t i = 0, n = TASKS; i < 2; i++, n *= WORK_GROWTH) {
		open_worker();
		(void)assign_all(1); /* prepares the database's statements */
		(void)one_life(1);
		all[i] = assign_all(n);
		one[i] = one_life(n);
		close_worker();
	}
	assert_work_within(one[0], one[1], TASK_PERCENT);
	assert_work_within(all[0], all[1], WORK_GROWTH * TASK_PERCENT);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(work_grows_only_with_the_assignments)};

	work_run_counted(argv);
	return RUN_TESTS(tests);
}
