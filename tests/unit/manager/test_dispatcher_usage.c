/*
 * Tests of how dispatchers request usage reports, check them and share them.
 */
#include "unit/manager/dispatcher_rig.h"

/* Agent 1 runs a release that knows no usage reports. */
static int usage_swarm(void **state)
{
	(void)small_swarm(state);
	agents[0].stream.peer.features = agents[2].stream.peer.features = STREAM_FEATURE_USAGE;
	return 0;
}

static void request_await(unsigned agent)
{
	unsigned before = agents[agent].usage_requests;

	for (unsigned ms = 0; agents[agent].usage_requests == before; ms += 100) {
		assert_in_range(ms, 0, 2 * LIMIT_USAGE_PERIOD_MS);
		turns(100);
	}
}

static void report(unsigned agent, char *claimed_node, uint64_t memory)
{
	agent_say(&agents[agent], SESSION_USAGE, &usage_report_table,
		  &(struct usage_report){.node = {.id = claimed_node, .memory = memory}});
	turns(0);
}

/* Checks the node's memory usage on every manager. 0 means that there is no sample. */
static void assert_memory(unsigned node, uint64_t expected)
{
	for (size_t i = 0; i < RIG_MANAGERS; i++) {
		const struct manager *m = &rig.managers[i];
		const struct usage_entry *e =
			usage_find(m->services.usage, &store_node(m->store, NODE(node))->o);

		assert_int_equal(e ? e->memory : 0, expected);
		assert_true(!e || e->history->n == 1);
	}
}

static void every_manager_gets_a_report_once(void **state)
{
	request_await(0);
	report(0, NULL, 5);
	request_await(2);
	report(2, NULL, 6);
	assert_memory(0, 5);
	assert_memory(2, 6);
}

static void an_older_agent_is_not_asked(void **state)
{
	turns(3 * LIMIT_USAGE_PERIOD_MS);
	assert_in_range(agents[0].usage_requests, 2, 4);
	assert_int_equal(agents[1].usage_requests, 0);
}

static void a_report_that_was_not_requested_is_ignored(void **state)
{
	report(0, NULL, 4);
	assert_memory(0, 0);
	request_await(0);
	report(0, NULL, 5);
	report(0, NULL, 6);
	assert_memory(0, 5);
}

static void a_report_expires(void **state)
{
	const struct manager *m = &rig.managers[1];
	const struct usage_entry *e;

	request_await(0);
	report(0, NULL, 5);
	e = usage_find(m->services.usage, &store_node(m->store, NODE(0))->o);
	turns(3 * LIMIT_USAGE_PERIOD_MS);
	assert_int_not_equal(e->time_ns, 0);
	turns(2 * LIMIT_USAGE_PERIOD_MS);
	assert_int_equal(e->time_ns, 0);
}

static void a_node_cannot_report_for_another(void **state)
{
	request_await(0);
	report(0, NODE(1), 5);
	assert_memory(1, 0);
	assert_memory(0, 5);
}

static void a_report_above_the_limit_is_ignored(void **state)
{
	char id[] = "0123456789012345678901234";
	struct usage_report r = {.node.memory = 4};

	while (r.tasks.n * strlen(id) <= LIMIT_USAGE_REPORT)
		LIST_ADD(&r.tasks)->id = id;
	request_await(0);
	agent_say(&agents[0], SESSION_USAGE, &usage_report_table, &r);
	turns(0);
	assert_memory(0, 0);
	r.tasks.n /= 2;
	agent_say(&agents[0], SESSION_USAGE, &usage_report_table, &r);
	turns(0);
	assert_memory(0, 4);
	free(r.tasks.v);
}

#define USAGE_TEST(f) cmocka_unit_test_setup_teardown(f, usage_swarm, small_swarm_end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		USAGE_TEST(every_manager_gets_a_report_once),
		USAGE_TEST(an_older_agent_is_not_asked),
		USAGE_TEST(a_report_that_was_not_requested_is_ignored),
		USAGE_TEST(a_report_expires),
		USAGE_TEST(a_node_cannot_report_for_another),
		USAGE_TEST(a_report_above_the_limit_is_ignored),
	};

	log_set_level(LOG_LEVEL_ERROR);
	return RUN_TESTS(tests);
}
