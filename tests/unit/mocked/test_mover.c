/*
 * Tests of the mover's reconciliation of activities with orders, with stand-in actions and threads.
 *
 * tests/sim/operator runs the same code in random histories.
 */
#include "unit/limits/rig.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/mover/actions.h"
#include "agent/mover/mover.h"
#include "agent/volume/volumes.h"
#include "base/file.h"
#include "base/limits/snapshot.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define ORDER(kind, name)                                  \
	((struct volume_order){.id = TEXT(name),           \
			       .action = (kind),           \
			       .slot_id = TEXT("s.1"),     \
			       .service_name = TEXT("db"), \
			       .peer = TEXT("peer"),       \
			       .copy = TEXT(name)})
#define ORDERS_SEND(version, ...)                                         \
	orders_send(version, false, (struct volume_order[]){__VA_ARGS__}, \
		    sizeof((struct volume_order[]){__VA_ARGS__}) / sizeof(struct volume_order))
#define RETRY_MS 1000

static uv_loop_t loop;
static struct engine engine;
static char root[32];
static LIST_OF(struct job *) jobs; /* that have yet to run */
static bool disk_full, disk_hangs;
static struct activity *active[ORDER_ACTION_MAX]; /* the latest of each action */
static unsigned starts, stops, rejections, sweeps, volume_events;
static int reported[ORDER_ACTION_MAX]; /* the latest outcome of each action, or -1 */

/* ---- Stand-ins ---- */

static void action_start(struct activity *x)
{
	starts++;
	active[x->order.action] = x;
}

/* A standing activity takes its time to stop. */
static void action_stop(struct activity *x)
{
	stops++;
	if (!activity_action_of(x->order.action)->standing || engine.closing)
		activity_end(x, -ECANCELED, NULL);
}

static void action_accept(struct activity *x, struct stream *s, const struct volume_order *theirs)
{
}

WRAP(activity_action_of);
const struct activity_action *wrap_activity_action_of(uint32_t action)
{
	static const struct activity_action once = {
		.start = action_start, .stop = action_stop, .durable = true};
	static const struct activity_action standing = {.start = action_start,
							.stop = action_stop,
							.accept = action_accept,
							.standing = true,
							.resumes = true};

	return action == ORDER_INSTALL || action == ORDER_RETIRE       ? &once
	       : action == ORDER_RECEIVE || action == ORDER_HOLD_LEASE ? &standing
								       : NULL;
}

WRAP(file_write_atomic);
int wrap_file_write_atomic(int dirfd, const char *path, const void *p, size_t n, mode_t mode)
{
	return disk_full ? -ENOSPC : real_file_write_atomic(dirfd, path, p, n, mode);
}

WRAP(engine_job_start);
void wrap_engine_job_start(struct engine *e, struct job *j, enum job_run_mode mode)
{
	*LIST_ADD(&jobs) = j;
}

static const struct stream_peer peer = {.node_id = "peer"};
STUB(stream_peer, const struct stream_peer *, (const struct stream *s), &peer);
STUB(stream_start, void, (struct stream * s, const struct stream_ops *ops, void *data), 0);
STUB(stream_leave, void, (struct stream * s, int code, const char *reason), rejections++);
STUB(copies_sweep, int,
     (struct engine * e, const char *dir, const struct strs *keep, struct strs *created),
     (sweeps++, strs_add(created, "data.stale-20270102T062101Z"), disk_full ? -ENOSPC : 0));
STUB(volume_event_emit, void,
     (struct engine * e, const char *name, const char *driver, const char *action,
      const struct strmap *more),
     volume_events++);
STUB(engine_hold, void, (struct engine * e), 0);
STUB(engine_release, void, (struct engine * e), 0);

static void on_report(void *arg, const struct volume_results *all)
{
	LIST_EACH (r, &all->results)
		reported[r->action] = (int)r->outcome;
}

static void on_expected(void *arg, bool expected)
{
}

/* ---- The daemon ---- */

static void time_pass(int64_t ms)
{
	loop_advance(&loop, ms);
	while (jobs.n && !disk_hangs) {
		struct job *j = jobs.v[--jobs.n];

		j->run(j);
		j->done(j);
		loop_advance(&loop, 0);
	}
}

static void daemon_start(void)
{
	memset(active, 0, sizeof active);
	memset(reported, -1, sizeof reported);
	starts = stops = rejections = sweeps = volume_events = 0;
	engine = (struct engine){.config = {.loop = &loop, .data_root = root}};
	mover_open(&engine);
	engine_mover_attach(&engine, &(struct engine_mover_link){.hub = (struct stream_hub *)&loop,
								 .report = on_report,
								 .expected = on_expected});
	time_pass(0);
}

/* Stores nothing more, as in a crash. */
static void daemon_kill(void)
{
	engine.closing = true;
	mover_close(&engine);
	loop_advance(&loop, 0);
	assert_int_equal(jobs.n, 0);
	mover_free(&engine);
}

static void orders_send(uint64_t version, bool confirmed, struct volume_order *v, size_t n)
{
	engine_mover_orders(&engine, &(struct volume_orders){.orders = {v, n},
							     .version = version,
							     .confirmed = confirmed});
	time_pass(0);
}

static int setup(void **state)
{
	(void)snprintf(root, sizeof root, "/tmp/shoal-mover-XXXXXX");
	assert_non_null(mkdtemp(root));
	assert_int_equal(chdir(root) | mkdir("volumes", 0700), 0);
	assert_int_equal(uv_loop_init(&loop), 0);
	disk_full = disk_hangs = false;
	clock_stop();
	daemon_start();
	return 0;
}

static int teardown(void **state)
{
	daemon_kill();
	(void)unlink("volumes/.mover/.orders");
	(void)rmdir("volumes/.mover");
	return rmdir("volumes") | chdir("/") | rmdir(root) | uv_loop_close(&loop);
}

/* ---- Tests ---- */

static void a_node_without_orders_has_no_state(void **state)
{
	engine_mover_orders(&engine, NULL);
	engine_mover_report(&engine);
	assert_false(engine_mover_is_busy(&engine) || uv_loop_alive(&loop));
	assert_int_equal(access("volumes/.mover", F_OK), -1);
}

static void only_a_changed_order_restarts_its_activity(void **state)
{
	struct volume_order o = ORDER(ORDER_RECEIVE, "a1");

	ORDERS_SEND(1, o);
	ORDERS_SEND(2, o);
	assert_int_equal(stops, 0);
	o.peer = TEXT("other");
	ORDERS_SEND(3, o);
	assert_string_equal(active[ORDER_RECEIVE]->order.peer, "peer");
	activity_end(active[ORDER_RECEIVE], 0, NULL);
	time_pass(0);
	assert_int_equal(starts, 2);
	assert_string_equal(active[ORDER_RECEIVE]->order.peer, "other");
}

static void older_orders_are_ignored(void **state)
{
	ORDERS_SEND(5, ORDER(ORDER_INSTALL, "a1"));
	daemon_kill();
	daemon_start();
	ORDERS_SEND(4, ORDER(ORDER_INSTALL, "a0"));
	assert_int_equal(starts, 0);
	assert_null(engine.writers_refusal);
}

static void installation_send(struct volume_orders orders, const char *id)
{
	orders.orders.v = &ORDER(ORDER_INSTALL, id);
	orders.orders.n = 1;
	engine_mover_orders(&engine, &orders);
	time_pass(0);
}

static void a_state_that_has_lost_changes_is_ignored_until_a_take_over(void **state)
{
	const struct volume_orders old[] = {{.version = 4, .confirmed = true},
					    {.version = 9, .sender = 2, .alone_from = 4}};

	for (uint64_t i = 0; i < ARRAY_LEN(old); i++) {
		struct volume_orders orders = old[i];

		installation_send(
			(struct volume_orders){
				.takeover = i, .version = 5, .sender = 1, .confirmed = true},
			"a1");
		assert_null(engine.writers_refusal);
		orders.takeover = i;
		installation_send(orders, "a0");
		assert_string_equal(active[ORDER_INSTALL]->order.id, "a1");
		daemon_kill();
		daemon_start();
		installation_send((struct volume_orders){.takeover = i,
							 .version = 20,
							 .generation = TEXT("next")},
				  "a0");
		assert_int_equal(starts, 0);
		assert_non_null(engine.writers_refusal);
	}
	engine_mover_orders(&engine, NULL); /* it leaves the swarm */
	time_pass(0);
	assert_null(engine.writers_refusal);
}

static void a_restarted_only_manager_is_obeyed(void **state)
{
	installation_send((struct volume_orders){.version = 5, .sender = 1, .alone_from = 2}, "a1");
	daemon_kill();
	daemon_start();
	installation_send((struct volume_orders){.version = 6, .sender = 1, .alone_from = 2}, "a2");
	installation_send((struct volume_orders){.version = 6, .sender = 2, .alone_from = 6}, "a3");
	assert_string_equal(active[ORDER_INSTALL]->order.id, "a3");
}

static void any_damage_to_the_file_is_noticed(void **state)
{
	static const char path[] = "volumes/.mover/.orders";
	auto_buf good = BUF_INIT(4096);

	ORDERS_SEND(1, ORDER(ORDER_INSTALL, "a1"));
	assert_int_equal(file_read_at(AT_FDCWD, path, &good), 0);
	for (size_t i = 0; i < 2 * good.len; i++) {
		auto_free char *bad = xmemdup(good.p, good.len);

		daemon_kill();
		bad[i / 2] ^= 1;
		assert_int_equal(
			file_write_atomic(AT_FDCWD, path, bad, i % 2 ? good.len : i / 2, 0600), 0);
		daemon_start();
		assert_non_null(engine.writers_refusal);
	}
}

static void tasks_wait_for_the_leases_and_retirements_after_the_file_is_lost(void **state)
{
	ORDERS_SEND(1, ORDER(ORDER_INSTALL, "a1"));
	daemon_kill();
	assert_int_equal(unlink("volumes/.mover/.orders"), 0);
	daemon_start();
	ORDERS_SEND(2, ORDER(ORDER_RETIRE, "a2"));
	daemon_kill();
	daemon_start();
	assert_non_null(engine.writers_refusal);
	ORDERS_SEND(3, ORDER(ORDER_RETIRE, "a2"), ORDER(ORDER_HOLD_LEASE, "a3"));
	assert_int_equal(active[ORDER_HOLD_LEASE]->binding, ACTIVITY_BINDING);
	activity_end(active[ORDER_RETIRE], 0, NULL);
	time_pass(RETRY_MS);
	assert_non_null(engine.writers_refusal);
	active[ORDER_HOLD_LEASE]->binding = ACTIVITY_BOUND;
	time_pass(RETRY_MS);
	assert_null(engine.writers_refusal);
	daemon_kill();
	daemon_start();
	assert_null(engine.writers_refusal);
	assert_int_equal(active[ORDER_HOLD_LEASE]->binding, ACTIVITY_BOUND);
}

static void an_activity_waits_for_the_one_that_it_follows(void **state)
{
	ORDERS_SEND(1, ORDER(ORDER_RECEIVE, "a1"));
	ORDERS_SEND(2, ORDER(ORDER_INSTALL, "a2"));
	assert_null(active[ORDER_INSTALL]);
	activity_end(active[ORDER_RECEIVE], 0, NULL);
	time_pass(0);
	assert_non_null(active[ORDER_INSTALL]);
	daemon_kill();
	daemon_start();
	assert_int_equal(starts, 0);
}

static void an_order_that_returns_while_it_stops_resumes_once(void **state)
{
	ORDERS_SEND(1, ORDER(ORDER_RECEIVE, "a1"));
	orders_send(2, false, NULL, 0);
	ORDERS_SEND(3, ORDER(ORDER_RECEIVE, "a1"));
	daemon_kill();
	daemon_start();
	assert_int_equal(starts, 1);
}

static void a_result_is_stored_before_it_is_reported(void **state)
{
	ORDERS_SEND(1, ORDER(ORDER_INSTALL, "a1"));
	disk_hangs = true;
	activity_end(active[ORDER_INSTALL], 0, NULL);
	time_pass(RETRY_MS);
	assert_int_equal(reported[ORDER_INSTALL], -1);
	disk_hangs = false;
	time_pass(0);
	assert_int_equal(reported[ORDER_INSTALL], ORDER_SUCCEEDED);
	daemon_kill();
	daemon_start();
	ORDERS_SEND(1, ORDER(ORDER_INSTALL, "a1"));
	engine_mover_report(&engine);
	time_pass(0);
	assert_int_equal(reported[ORDER_INSTALL], ORDER_SUCCEEDED);
	assert_int_equal(starts, 0);
}

static void a_full_disk_fails_only_an_installation_that_cannot_have_begun(void **state)
{
	disk_full = true;
	ORDERS_SEND(1, ORDER(ORDER_INSTALL, "a1"));
	assert_int_equal(reported[ORDER_INSTALL], ORDER_FAILED);
	disk_full = false;
	ORDERS_SEND(2, ORDER(ORDER_INSTALL, "a2"));
	time_pass(RETRY_MS);
	assert_int_equal(starts, 1);
	daemon_kill();
	daemon_start();
	disk_full = true;
	ORDERS_SEND(3, ORDER(ORDER_INSTALL, "a2"), ORDER(ORDER_RECEIVE, "a3"));
	assert_int_not_equal(reported[ORDER_INSTALL], ORDER_FAILED);
	disk_full = false;
	time_pass(RETRY_MS);
	assert_non_null(active[ORDER_INSTALL]);
}

static void a_failed_sweep_is_repeated_until_it_succeeds(void **state)
{
	disk_full = true;
	orders_send(1, false, NULL, 0);
	time_pass(LIMIT_SWEEP_RETRY_MS - 1);
	assert_int_equal(sweeps, 1);
	disk_full = false;
	time_pass(1);
	assert_int_equal(sweeps, 2);
	time_pass(2 * LIMIT_SWEEP_RETRY_MS);
	assert_int_equal(sweeps, 2);
	assert_int_equal(volume_events, 2); /* even the failed one has set a volume aside */
}

static void unknown_and_unsafe_orders_fail(void **state)
{
	struct volume_order escapes = ORDER(ORDER_INSTALL, "a1");

	escapes.copy = TEXT("../data");
	ORDERS_SEND(1, escapes, ORDER(ORDER_FETCH, "a2"));
	assert_int_equal(reported[ORDER_INSTALL], ORDER_FAILED);
	assert_int_equal(reported[ORDER_FETCH], ORDER_FAILED);
	assert_int_equal(starts, 0);
}

static void orders_are_limited(void **state)
{
	auto_free struct volume_order *v = xcalloc(LIMIT_VOLUME_ORDERS + 1, sizeof *v);
	static char ids[LIMIT_VOLUME_ORDERS + 1][8];

	for (unsigned i = 0; i <= LIMIT_VOLUME_ORDERS; i++) {
		(void)snprintf(ids[i], sizeof ids[i], "a%u", i);
		v[i] = ORDER(ORDER_INSTALL, ids[i]);
	}
	orders_send(1, false, v, LIMIT_VOLUME_ORDERS + 1);
	assert_int_equal(starts, 0);
	orders_send(2, false, v, LIMIT_VOLUME_ORDERS);
	assert_int_equal(starts, LIMIT_VOLUME_ORDERS);
}

static void only_the_peer_that_an_order_names_is_accepted(void **state)
{
	struct volume_order o = ORDER(ORDER_RECEIVE, "a1");

	assert_int_equal(engine_mover_accept(&engine, NULL, NULL), -EAGAIN);
	o.peer = TEXT("other");
	ORDERS_SEND(1, o);
	assert_int_equal(engine_mover_accept(&engine, NULL, NULL), -EAGAIN);
}

static void streams_that_name_no_order_are_limited(void **state)
{
	ORDERS_SEND(1, ORDER(ORDER_RECEIVE, "a1"));
	for (unsigned i = 0; i <= LIMIT_VOLUME_GREETINGS; i++) {
		assert_int_equal(rejections, 0);
		assert_int_equal(engine_mover_accept(&engine, NULL, NULL), 0);
	}
	assert_int_equal(rejections, 1);
}

int main(void)
{
#define MOVER_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		MOVER_TEST(a_node_without_orders_has_no_state),
		MOVER_TEST(only_a_changed_order_restarts_its_activity),
		MOVER_TEST(older_orders_are_ignored),
		MOVER_TEST(a_state_that_has_lost_changes_is_ignored_until_a_take_over),
		MOVER_TEST(a_restarted_only_manager_is_obeyed),
		MOVER_TEST(any_damage_to_the_file_is_noticed),
		MOVER_TEST(tasks_wait_for_the_leases_and_retirements_after_the_file_is_lost),
		MOVER_TEST(an_activity_waits_for_the_one_that_it_follows),
		MOVER_TEST(an_order_that_returns_while_it_stops_resumes_once),
		MOVER_TEST(a_result_is_stored_before_it_is_reported),
		MOVER_TEST(a_full_disk_fails_only_an_installation_that_cannot_have_begun),
		MOVER_TEST(a_failed_sweep_is_repeated_until_it_succeeds),
		MOVER_TEST(unknown_and_unsafe_orders_fail),
		MOVER_TEST(orders_are_limited),
		MOVER_TEST(only_the_peer_that_an_order_names_is_accepted),
		MOVER_TEST(streams_that_name_no_order_are_limited),
	};

	return RUN_TESTS(tests);
}
