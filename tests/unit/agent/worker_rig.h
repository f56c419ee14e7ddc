/*
 * Test fixture: a worker with a fake runner on a real event loop.
 *
 * The test completes the runner's operations one at a time. The boot wait and the reconciliation
 * interval are shortened.
 */
#pragma once

#include "unit/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "agent/worker/vault.h"
#include "agent/worker/worker.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/timers.h"

#define SANDBOXES 16

/* The state of a fake container. */
struct fake_box {
	char task[32], id[16];
	int64_t finished_ns;
	bool exists, running, started, starting, unhealthy, releasing;
	int exit_code;
	enum exit_cause cause; /* reported with a message that no release has used */
};

/* A pending operation. */
struct fake_op {
	enum { FAKE_PREPARE, FAKE_START, FAKE_STOP, FAKE_KEEP, FAKE_REMOVE } kind;
	char task[32], kept[32];
	runner_done done;
	void *done_arg;
};

static struct fake {
	struct fake_box sandboxes[SANDBOXES];
	struct fake_op ops[SANDBOXES];
	size_t n_ops;
	runner_changed changed;
	void *changed_arg;
	const struct vault *vault;
	unsigned prepares, given_up, starts, stops, removes, created, exited;
	const char *generation;
	struct session_assign header; /* what assign_known() sends besides the task */
} fake;

static uv_loop_t loop;
static char path_of_db[] = "/tmp/shoal-worker-XXXXXX";
static struct worker *worker;
static struct task_status reported[SANDBOXES];
static char reported_task[SANDBOXES][32];
static size_t n_reported;

static inline struct fake_box *sandbox(const char *task)
{
	for (size_t i = 0; i < SANDBOXES; i++)
		if (strcmp(fake.sandboxes[i].task, task) == 0)
			return &fake.sandboxes[i];
	for (size_t i = 0; i < SANDBOXES; i++) {
		if (!fake.sandboxes[i].task[0]) {
			(void)snprintf(fake.sandboxes[i].task, 32, "%s", task);
			return &fake.sandboxes[i];
		}
	}
	abort();
}

static inline void queue(int kind, const char *task, runner_done done, void *arg)
{
	struct fake_op *op = &fake.ops[fake.n_ops++];

	*op = (struct fake_op){.done = done, .done_arg = arg};
	op->kind = kind;
	(void)snprintf(op->task, sizeof op->task, "%s", task);
}

static inline void fake_prepare(void *arg, const struct task *t, const struct template *tpl,
				runner_done done, void *done_arg)
{
	assert_string_equal(tpl->spec.container->image, "img");
	fake.prepares++;
	queue(FAKE_PREPARE, t->o.id, done, done_arg);
}

static inline void fake_give_up(void *arg, const char *task)
{
	fake.given_up++;
}

static inline void fake_start(void *arg, const struct task *t, const struct template *tpl,
			      const struct vault *vault, runner_done done, void *done_arg)
{
	fake.starts++;
	fake.vault = vault;
	queue(FAKE_START, t->o.id, done, done_arg);
}

static inline void fake_stop(void *arg, const char *task, int64_t grace, runner_done done,
			     void *done_arg)
{
	assert_int_equal(grace, 10 * 1000000000LL);
	fake.stops++;
	queue(FAKE_STOP, task, done, done_arg);
}

static inline void fake_keep(void *arg, const char *task, const char *kept, runner_done done,
			     void *done_arg)
{
	queue(FAKE_KEEP, task, done, done_arg);
	(void)snprintf(fake.ops[fake.n_ops - 1].kept, sizeof fake.ops[0].kept, "%s", kept);
}

static inline void fake_remove(void *arg, const char *task, runner_done done, void *done_arg)
{
	fake.removes++;
	queue(FAKE_REMOVE, task, done, done_arg);
}

static inline struct runner_state box_state(const struct fake_box *b)
{
	return (struct runner_state){.exists = b->exists,
				     .running = b->running,
				     .started = b->started,
				     .starting = b->starting ? TASK_WAIT_HEALTH : TASK_WAIT_NONE,
				     .unhealthy = b->unhealthy,
				     .releasing = b->running && b->releasing,
				     .container = b->exists ? b->id : NULL,
				     .finished_ns = b->finished_ns,
				     .pid = b->running ? 42 : 0,
				     .exit_code = b->exit_code,
				     .error = b->cause ? "other words" : NULL,
				     .cause = b->cause};
}

static inline void fake_inspect(void *arg, const char *task, struct runner_state *ret)
{
	*ret = (struct runner_state){0};
	for (size_t i = 0; i < SANDBOXES; i++)
		if (strcmp(fake.sandboxes[i].task, task) == 0)
			*ret = box_state(&fake.sandboxes[i]);
}

static inline void fake_watch(void *arg, runner_changed changed, void *changed_arg)
{
	fake.changed = changed;
	fake.changed_arg = changed_arg;
}

static inline void fake_list(void *arg, struct strs *ret)
{
	for (size_t i = 0; i < SANDBOXES; i++)
		if (fake.sandboxes[i].exists)
			strs_add(ret, fake.sandboxes[i].task);
}

static const struct runner_ops fake_ops = {
	.prepare = fake_prepare,
	.give_up = fake_give_up,
	.start = fake_start,
	.stop = fake_stop,
	.keep = fake_keep,
	.remove = fake_remove,
	.inspect = fake_inspect,
	.watch = fake_watch,
	.list = fake_list,
};

/* Completes the oldest pending operation with `status`. It must be of the given kind. */
static inline void answer(int kind, int status)
{
	struct fake_op op = fake.ops[0];
	struct fake_box *b = sandbox(op.task);
	struct runner_state state;
	struct err e = ERR_INIT;

	assert_true(fake.n_ops > 0);
	assert_int_equal(op.kind, kind);
	memmove(&fake.ops[0], &fake.ops[1], --fake.n_ops * sizeof op);
	if (status == 0 && kind == FAKE_PREPARE && !b->exists) {
		b->exists = true;
		(void)snprintf(b->id, sizeof b->id, "c%u", ++fake.created);
	}
	if (status == 0 && kind == FAKE_KEEP)
		memcpy(b->task, op.kept, sizeof b->task);
	if (status == 0 && kind == FAKE_START)
		b->running = b->started = true;
	if (status == 0 && kind == FAKE_STOP && b->running) {
		b->running = false;
		b->exit_code = 143;
	}
	state = box_state(b);
	if (status == 0 && kind == FAKE_REMOVE)
		*b = (struct fake_box){0};
	(void)err_set(&e, status, "because");
	op.done(op.done_arg, status, &state, &e);
}

static inline void exits(const char *task, int code)
{
	struct fake_box *b = sandbox(task);
	struct runner_state state;

	b->running = false;
	b->exit_code = code;
	b->finished_ns = ++fake.exited;
	state = box_state(b);
	fake.changed(fake.changed_arg, task, &state);
}

static inline void on_report(void *arg, const char *task, const struct task_status *status)
{
	size_t i = n_reported++ % SANDBOXES;

	table_done(&task_status_table, &reported[i]);
	table_copy(&task_status_table, &reported[i], status);
	(void)snprintf(reported_task[i], 32, "%s", task);
}

static inline const struct task_status *last(void)
{
	return &reported[(n_reported - 1) % SANDBOXES];
}

static unsigned networks;

static inline void on_network(void *arg, const struct network *n)
{
	networks++;
}

static inline void on_network_gone(void *arg, const char *network)
{
	networks--;
}

static inline const char *on_generation(void *arg)
{
	return fake.generation;
}

static inline void open_worker(void)
{
	struct worker_config c = {.loop = &loop,
				  .runner = {.ops = &fake_ops},
				  .db_path = path_of_db,
				  .generation = on_generation,
				  .report = on_report,
				  .network_set = on_network,
				  .network_gone = on_network_gone};
	struct err e = ERR_INIT;

	assert_ok(worker_open(&worker, &c, &e), &e);
}

static inline void close_worker(void)
{
	worker_close(worker);
	uv_run(&loop, UV_RUN_DEFAULT);
}

static inline void reopen_worker(void)
{
	close_worker();
	open_worker();
}

static inline int setup(void **state)
{
	int fd;

	assert_int_equal(timers_configure("boot-wait=200ms,reconcile=100ms", NULL), 0);
	memset(&fake, 0, sizeof fake);
	n_reported = networks = 0;
	memcpy(path_of_db + sizeof path_of_db - 7, "XXXXXX", 6);
	fd = mkstemp(path_of_db);
	assert_true(fd >= 0);
	close(fd);
	unlink(path_of_db);
	uv_loop_init(&loop);
	open_worker();
	return 0;
}

static inline int teardown(void **state)
{
	static const char *const ends[] = {"", "-wal", "-shm"};

	close_worker();
	uv_loop_close(&loop);
	for (size_t i = 0; i < ARRAY_LEN(ends); i++) {
		auto_free char *path = xasprintf("%s%s", path_of_db, ends[i]);

		(void)unlink(path);
	}
	for (size_t i = 0; i < SANDBOXES; i++)
		table_done(&task_status_table, &reported[i]);
	return 0;
}

#define ONE "1000000000000000000000000"
#define TWO "2000000000000000000000000"

/*
 * Assigns one task, with its template and network. `known` is its state according to the managers.
 */
static inline void assign_known(const char *id, enum task_state known, enum task_state desired,
				bool complete)
{
	static struct restart_policy policy;
	static int64_t delay = 20000000;
	struct secret_ref ref = {.id = (char *)"key", .name = (char *)"key"};
	struct container_spec container = {.image = (char *)"img", .secrets = {&ref, 1}};
	struct template tpl = {.service = (char *)"svc", .template_version = 3};
	struct attachment at = {.network = (char *)"net"};
	struct task t = {.service = (char *)"svc", .template_version = 3, .node = (char *)"me"};
	struct network net = {.o = {.id = (char *)"net"}};
	struct session_assign a = fake.header;

	a.complete = complete;
	policy = (struct restart_policy){.delay = &delay};
	tpl.spec.container = &container;
	tpl.spec.restart = &policy;
	tpl.o.id = (char *)"svc.3";
	t.o.id = (char *)(uintptr_t)id;
	t.status.state = known;
	t.desired = desired;
	t.networks.v = &at;
	t.networks.n = 1;
	a.tasks.v = &t;
	a.tasks.n = 1;
	a.templates.v = &tpl;
	a.templates.n = 1;
	a.networks.v = &net;
	a.networks.n = 1;
	worker_assign(worker, &a);
}

static inline void assign(const char *id, enum task_state desired, bool complete)
{
	assign_known(id, TASK_ASSIGNED, desired, complete);
}

static inline void run_to_running(const char *id)
{
	assign(id, TASK_RUNNING, true);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
	assert_int_equal(last()->state, TASK_RUNNING);
}

static inline void await_op(void)
{
	while (fake.n_ops == 0)
		uv_run(&loop, UV_RUN_ONCE);
}

/* Completes the operations with which the worker gives an exited task a new container. */
static inline void restart_locally(void)
{
	await_op();
	answer(FAKE_KEEP, 0);
	answer(FAKE_PREPARE, 0);
	answer(FAKE_START, 0);
}

/* Closes the worker, and opens one without a database. */
static inline void lose_database(void)
{
	close_worker();
	assert_int_equal(unlink(path_of_db), 0);
	open_worker();
}

#define WORKER_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
