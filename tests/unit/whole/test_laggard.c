/*
 * Tests for a lagging manager, which can reach the leader but still has to restore a snapshot.
 */
#include "unit/whole/rig.h"

/* A thread pool that holds back all work until slow_end(). */
static struct {
	struct world real;
	struct world_work *waits[64];
	size_t n;
} slow;

static void slow_work(void *arg, struct world_work *work)
{
	(void)arg;
	assert_true(slow.n < ARRAY_LEN(slow.waits));
	slow.waits[slow.n++] = work;
}

/* Shortens ten-second timeouts to 100 ms. */
static void quick_timer_start(void *arg, struct world_timer *t, uint64_t delay_ms)
{
	slow.real.timer_start(arg, t, delay_ms == 10000 ? 100 : delay_ms);
}

static void slow_begin(struct rig *r)
{
	slow.real = r->world;
	slow.n = 0;
	r->world.timer_start = quick_timer_start;
	r->world.work = slow_work;
}

static void slow_end(struct rig *r)
{
	r->world = slow.real;
	for (size_t i = 0; i < slow.n; i++)
		world_work(&r->world, slow.waits[i]);
}

static void create_many(struct host *h, unsigned from, unsigned to)
{
	char name[16];

	for (unsigned i = from; i < to; i++) {
		struct asked a;

		(void)snprintf(name, sizeof name, "s%u", i);
		a = host_create(h, name, 0);
		assert_ok(a.status, &a.e);
	}
}

/* Returns whether the log of `peer` no longer has the next entry for `late`. */
static bool needs_snapshot(struct host *late, struct host *peer)
{
	struct raft_node_stats has, offers;

	raft_node_stats(manager_raft(late->manager), &has);
	raft_node_stats(manager_raft(peer->manager), &offers);
	return offers.last_index - offers.log_entries > has.last_index;
}

/* Returns the third of three managers. Its snapshot restore is blocked until slow_end(). */
static struct host *rig_laggard(void)
{
	const struct raft_node_options small = {.snapshot_bytes = 32u << 10,
						.trailing_bytes = 8u << 10};
	struct rig *r = rig_new_with(&small);
	struct host *late;

	(void)rig_manager(r, 1);
	late = rig_manager(r, 2);
	RIG_UNTIL(r, voters_of(&r->hosts[0]) == 3 && manager_readable(late->manager, NULL) == 0);
	host_cut(late);
	create_many(&r->hosts[0], 0, 300);
	/* On a slow disk, the log is shortened long after the writes. */
	RIG_UNTIL(r, needs_snapshot(late, &r->hosts[0]) && needs_snapshot(late, &r->hosts[1]));
	slow_begin(r);
	host_heal(late);
	RIG_UNTIL(r, slow.n > 0 && manager_readable(late->manager, NULL) == 0 &&
			     manager_reachability(late->manager, r->hosts[0].node) ==
				     REACHABILITY_REACHABLE);
	return late;
}

/*
 * A write through the lagging manager succeeds because it was committed. A consistent read fails
 * because it would return stale data.
 */
static void test_reads_of_a_laggard(void **state)
{
	struct host *late = rig_laggard();
	struct asked a, barrier = {0};
	struct rig *r = late->rig;

	(void)state;
	(void)manager_read_barrier(late->manager, asked_done, &barrier);
	RIG_UNTIL(r, barrier.done);
	assert_null(service_of(late, "s299"));
	assert_int_equal(barrier.status, -EAGAIN);
	assert_non_null(strstr(barrier.e.msg, "behind the leader"));
	a = host_create(late, "through", 0);
	assert_ok(a.status, &a.e);
	assert_null(service_of(late, "through"));

	slow_end(r);
	memset(&barrier, 0, sizeof barrier);
	(void)manager_read_barrier(late->manager, asked_done, &barrier);
	RIG_UNTIL(r, barrier.done);
	assert_ok(barrier.status, &barrier.e);
	assert_non_null(service_of(late, "s299"));
	assert_non_null(service_of(late, "through"));
	rig_done(r);
}

/* The manager stops before it has applied a committed write, and still reports success. */
static void test_a_laggard_that_stops_owns_up(void **state)
{
	struct control_request q = {.op = CONTROL_SERVICE_CREATE};
	struct host *late = rig_laggard();
	struct asked write = {0}, read = {0};
	struct rig *r = late->rig;
	struct service_spec spec;

	(void)state;
	r->world.timer_start = slow.real.timer_start;
	spec_of(&spec, "through", 0);
	q.service = &spec;
	(void)manager_control(late->manager, &q, asked_done, &write);
	(void)manager_read_barrier(late->manager, asked_done, &read);
	table_done(&service_spec_table, &spec);
	RIG_UNTIL(r, service_of(&r->hosts[0], "through"));
	RIG_RUN_MS(r, 100);
	assert_false(write.done || read.done);
	slow_end(r);
	host_close(late);
	assert_true(write.done && read.done);
	assert_ok(write.status, &write.e);
	assert_int_equal(read.status, -EAGAIN);
	rig_done(r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_reads_of_a_laggard),
		TEST(test_a_laggard_that_stops_owns_up),
	};
	int failed;

	log_set_level(LOG_LEVEL_ERROR);
	failed = RUN_TESTS(tests);
	uv_library_shutdown();
	return failed;
}
