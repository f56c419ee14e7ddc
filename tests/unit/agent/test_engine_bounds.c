/*
 * Tests of the engine's limits on events, execs, stats clients, probe output and attached clients.
 */
#include "base/limits/swarm/activity.h"
#include "unit/agent/engine_rig.h"
#include "agent/container/exec/exec_live.h"
#include "base/limits/container.h"
#include "base/limits/engine.h"
#include "base/limits/stats.h"

static struct container *running(const char *more)
{
	auto_free char *json =
		xasprintf("{\"Image\":\"busybox\",\"Cmd\":[\"sleep\",\"1000\"],\"HostConfig\":{"
			  "\"NetworkMode\":\"none\"}%s}",
			  more);

	assert_ok(rig_create(json, NULL), &rig.err);
	assert_ok(rig_start(rig.c), &rig.err);
	return rig.c;
}

struct seen {
	size_t n;
	unsigned first, last;
};

static void see(void *arg, const struct engine_event *ev)
{
	struct seen *s = arg;
	unsigned number = (unsigned)strtoul(ev->id, NULL, 10);

	if (s->n++ == 0)
		s->first = number;
	else
		assert_int_equal(number, s->last + 1);
	s->last = number;
}

/* The newest events are kept, in order. */
static void events(void **state)
{
	char id[16];
	struct engine_event ev = {.type = "test", .action = "count", .id = id};
	struct seen s = {0};

	(void)state;
	for (unsigned i = 0; i < 3 * LIMIT_EVENTS + 7; i++) {
		(void)snprintf(id, sizeof id, "%u", i);
		engine_event(rig.engine, &ev);
	}
	engine_events_each(rig.engine, see, &s);
	assert_int_equal(s.n, LIMIT_EVENTS);
	assert_int_equal(s.first, 2 * LIMIT_EVENTS + 7);
	assert_int_equal(s.last, 3 * LIMIT_EVENTS + 6);

	/* Local events and the swarm's do not displace each other. */
	s.n = 0;
	for (unsigned i = 0; i < 7 + LIMIT_SWARM_EVENTS + LIMIT_EVENTS; i++) {
		(void)snprintf(id, sizeof id, "%u", i);
		ev.scope = i >= 100 && i < 100 + LIMIT_EVENTS ? NULL : "swarm";
		engine_event(rig.engine, &ev);
	}
	engine_events_each(rig.engine, see, &s);
	assert_int_equal(s.n, LIMIT_SWARM_EVENTS + LIMIT_EVENTS);
	assert_int_equal(s.first, 7);
}

static int exec_create(struct container *c, struct engine_exec **ret, struct err *e)
{
	struct exec_config config = {0};
	int rc;

	strs_add(&config.cmd, "true");
	*e = ERR_INIT;
	rc = engine_exec_create(rig.engine, c, &config, ret, e);
	table_done(&exec_config_table, &config);
	return rc;
}

/* At the limit, the oldest exec that has not run is evicted. Running execs never are. */
static void execs(void **state)
{
	struct container *c = running("");
	struct engine_exec *x;
	struct strs ids = {0};
	struct err e;

	(void)state;
	for (unsigned i = 0; i < LIMIT_EXECS; i++)
		assert_ok(exec_create(c, &x, &e), &e);
	engine_exec_ids(c, &ids);
	assert_int_equal(ids.n, LIMIT_EXECS);
	assert_ok(exec_create(c, &x, &e), &e);
	assert_int_equal(engine_exec_find(rig.engine, ids.v[0], &x, &e), -ENOENT);
	for (unsigned i = 1; i < LIMIT_EXECS; i++) {
		assert_ok(engine_exec_find(rig.engine, ids.v[i], &x, &e), &e);
		x->status = EXEC_RUNNING;
	}
	strs_done(&ids);
	assert_ok(exec_create(c, &x, &e), &e); /* evicts the only one that is not running */
	x->status = EXEC_RUNNING;
	assert_int_equal(exec_create(c, &x, &e), -EBUSY);
	assert_non_null(strstr(e.msg, "too many execs (limit 1024)"));
	engine_exec_ids(c, &ids);
	assert_int_equal(ids.n, LIMIT_EXECS);
	for (size_t i = 0; i < ids.n; i++) {
		assert_ok(engine_exec_find(rig.engine, ids.v[i], &x, &e), &e);
		x->status = EXEC_CREATED;
	}
	strs_done(&ids);
	assert_ok(rig_remove(c, true), &rig.err);
}

static void sampled(void *arg, const struct engine_sample *s)
{
	unsigned *n = arg;

	*n += s->running;
}

static void sampling_ended(void *arg)
{
	(void)arg;
}

static void followers_of_figures(void **state)
{
	static const struct engine_stats_ops ops = {.sample = sampled, .end = sampling_ended};
	struct container *c = running("");
	struct engine_stats *s[LIMIT_STATS_CLIENTS], *more;
	unsigned samples = 0;
	struct err e = ERR_INIT;

	(void)state;
	for (size_t i = 0; i < LIMIT_STATS_CLIENTS; i++)
		assert_non_null(s[i] = engine_stats(rig.engine, c, &ops, &samples, &e));
	assert_null(engine_stats(rig.engine, c, &ops, &samples, &e));
	assert_int_equal(e.code, -EAGAIN);
	assert_non_null(strstr(e.msg, "too many clients (limit 64)"));
	for (uint64_t end = clock_mono_ms() + RIG_TIMEOUT_MS;
	     samples < LIMIT_STATS_CLIENTS && clock_mono_ms() < end;)
		(void)uv_run(&rig.loop, UV_RUN_ONCE);
	assert_int_equal(samples, LIMIT_STATS_CLIENTS);
	engine_stats_close(s[7]);
	assert_non_null(more = engine_stats(rig.engine, c, &ops, &samples, &e));
	s[7] = more;
	for (size_t i = 0; i < LIMIT_STATS_CLIENTS; i++)
		engine_stats_close(s[i]);
	assert_ok(rig_remove(c, true), &rig.err);
}

static bool probed;

static void on_probe(void *arg, const struct engine_event *ev)
{
	(void)arg;
	if (strncmp(ev->action, "health_status", strlen("health_status")) == 0)
		probed = true;
}

/* A probe's output is truncated, as in Docker. */
static void what_a_probe_said(void **state)
{
	struct engine_watch watch = {.event = on_probe};
	const struct health_result *result;
	struct container *c;

	(void)state;
	probed = false;
	engine_watch_add(rig.engine, &watch);
	c = running(",\"Healthcheck\":{\"Test\":[\"CMD-SHELL\",\"yes | head -c 5000\"],"
		    "\"Interval\":1000000,\"Retries\":1}");
	rig_until(&probed);
	engine_watch_remove(rig.engine, &watch);
	assert_true(c->health && c->health->log.n > 0);
	result = &c->health->log.v[0];
	assert_int_equal(strspn(result->output, "y\n"), LIMIT_HEALTH_OUTPUT);
	assert_string_equal(result->output + LIMIT_HEALTH_OUTPUT, "...");
	assert_ok(rig_remove(c, true), &rig.err);
}

static bool take_output(void *arg, int stream, const void *p, size_t n)
{
	(void)arg;
	(void)stream;
	(void)p;
	(void)n;
	return true;
}

struct ends {
	unsigned n;
	bool all;
};

static void count_end(void *arg, bool cut)
{
	struct ends *ends = arg;

	(void)cut;
	ends->all = ++ends->n == LIMIT_ATTACHED;
}

static void no_drain(void *arg)
{
	(void)arg;
}

/* Clients up to the limit are served and one more is rejected. None delays the container's stop. */
static void clients_of_a_container(void **state)
{
	static const struct engine_attach_ops ops = {
		.output = take_output, .end = count_end, .drain = no_drain};
	struct engine_attach *v[LIMIT_ATTACHED];
	struct container *c = running("");
	struct ends ends = {0};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(v); i++) {
		v[i] = engine_attach(rig.engine, c, ENGINE_STDOUT, &ops, &ends, &rig.err);
		assert_non_null(v[i]);
	}
	assert_null(engine_attach(rig.engine, c, ENGINE_STDOUT, &ops, &ends, &rig.err));
	assert_int_equal(rig.err.code, -EBUSY);
	assert_ok(rig_stop(c, 0), &rig.err);
	rig_until(&ends.all);
	for (size_t i = 0; i < ARRAY_LEN(v); i++)
		engine_attach_close(v[i]);
	assert_ok(rig_remove(c, false), &rig.err);
}

/* Blocks the event loop until the shim has reported the exit, which it does before this unlink. */
static void kill_at_start(void *arg, const struct engine_event *ev)
{
	const struct engine_exec *x = arg;
	auto_free char *command = NULL;

	if (!strstr(ev->action, "exec_start"))
		return;
	command = xasprintf("kill -9 %d && timeout 60 sh -c "
			    "'while [ -e %s/execs/%s/shim.sock ]; do sleep 0.01; done'",
			    (int)x->pid, rig.exec, x->id);
	assert_int_equal(system(command), 0);
}

static void discard_at_start(void *arg, const struct engine_event *ev)
{
	if (strstr(ev->action, "exec_start"))
		exec_forget(container_of((struct engine_exec *)arg, struct exec_live, x));
}

/* "exec_start" is emitted while the request to the shim is queued. ASan detects a use after free.
 */
static void assert_start_fails(void (*interrupt)(void *arg, const struct engine_event *ev))
{
	struct engine_watch watch = {.event = interrupt};
	struct container *c = running("");
	struct engine_exec *x;
	struct err e;

	assert_ok(exec_create(c, &x, &e), &e);
	x->probe = true;
	watch.arg = x;
	engine_watch_add(rig.engine, &watch);
	engine_exec_start(rig.engine, x, rig_done, NULL);
	(void)rig_answer();
	engine_watch_remove(rig.engine, &watch);
	assert_int_equal(rig.status, -ECONNRESET);
	assert_int_equal(c->live->n_execs, 0);
	assert_ok(rig_remove(c, true), &rig.err);
}

static void a_cancelled_probe_may_exit_during_its_start(void **state)
{
	assert_start_fails(kill_at_start);
}

static void an_exec_may_be_discarded_during_its_start(void **state)
{
	assert_start_fails(discard_at_start);
}

static void set_ended(void *arg, bool cut)
{
	*(bool *)arg = true;
}

/* Calls `interrupt` between the attach and the start, and checks how the exec ends. */
static void assert_exec_ends(struct container *c,
			     void (*interrupt)(struct container *c, struct engine_exec *x),
			     int start_status, int exit_code)
{
	static const struct engine_attach_ops ops = {.output = take_output, .end = set_ended};
	struct engine_attach *client;
	struct engine_exec *x;
	bool ended = false;
	struct err e;

	assert_ok(exec_create(c, &x, &e), &e);
	client = engine_exec_attach(rig.engine, x, ENGINE_STDOUT, &ops, &ended, &e);
	assert_non_null(client);
	interrupt(c, x);
	engine_exec_start(rig.engine, x, rig_done, NULL);
	assert_int_equal(rig_answer(), start_status);
	rig_until(&ended);
	engine_attach_close(client);
	assert_int_equal(x->status, EXEC_ENDED);
	assert_int_equal(x->exit_code, exit_code);
	assert_ok(rig_remove(c, true), &rig.err);
}

static void queue_stop(struct container *c, struct engine_exec *x)
{
	engine_container_stop(rig.engine, c, 0, 0, NULL, NULL);
}

static void an_exec_ends_if_its_container_stops_after_the_restore(void **state)
{
	auto_free char *id = xstrdup(running("")->id);
	struct container *c;

	rig_close();
	rig_open();
	assert_ok(engine_container_find(rig.engine, id, &c, &rig.err), &rig.err);
	assert_int_equal(c->phase, PHASE_RESTORING);
	assert_exec_ends(c, queue_stop, -ESRCH, 126);
}

static void pause_container(struct container *c, struct engine_exec *x)
{
	engine_container_pause(rig.engine, c, true, rig_done, NULL);
	assert_ok(rig_answer(), &rig.err);
}

static void an_exec_ends_if_its_container_is_paused_before_the_start(void **state)
{
	assert_exec_ends(running(""), pause_container, -EBUSY, 126);
}

static void start_exec(struct container *c, struct engine_exec *x)
{
	engine_exec_start(rig.engine, x, NULL, NULL);
}

static void a_second_start_does_not_affect_the_first(void **state)
{
	assert_exec_ends(running(""), start_exec, -EBUSY, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(events),
		TEST(execs),
		TEST(a_cancelled_probe_may_exit_during_its_start),
		TEST(an_exec_may_be_discarded_during_its_start),
		TEST(an_exec_ends_if_its_container_stops_after_the_restore),
		TEST(an_exec_ends_if_its_container_is_paused_before_the_start),
		TEST(a_second_start_does_not_affect_the_first),
		TEST(followers_of_figures),
		TEST(what_a_probe_said),
		TEST(clients_of_a_container),
	};

	if (!is_privileged())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	return RUN_TESTS_WITH(tests, rig_setup, rig_teardown);
}
