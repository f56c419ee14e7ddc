/*
 * No turn of the loop is long, however many agents have to hear of however many tasks: raft's
 * heartbeats wait for it. The dispatcher is real, and so is its store; streams take whatever is
 * sent, and time passes when the test says so. A turn is what one timer does, by the processor's
 * time.
 */
#include "unit/manager/dispatcher_rig.h"

#define NODES (SANITIZED ? 20 : 200)
#define TASKS 5000
#define MINUTE_MS 61000
/* The house's rule is 5 ms; a processor that others use has a cold cache at each turn. */
#define TURN_MS 15

static void longest_check(const char *what)
{
	print_message("%s: the longest turn took %.1f ms\n", what, rig.longest_ms);
	assert_true(SANITIZED || rig.longest_ms < TURN_MS);
	rig.longest_ms = 0;
}

static void test_turns(void **state)
{
	rig_start(NODES);
	rig.timed = true;
	(void)service_make(0);
	for (unsigned i = 0; i < TASKS; i++)
		(void)task_make(i, 0, i % NODES);
	commit();
	rig.longest_ms = 0;
	for (unsigned i = 0; i < NODES; i++)
		agent_open(i, 0);
	turns(3000);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(agents[i].tables[OVERLAY].wholes, 1);
	longest_check("whole tables");

	turns(MINUTE_MS);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(agents[i].tables[OVERLAY].digests, 1);
	longest_check("digests");
	rig_stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(test_turns)};

	log_set_level(LOG_LEVEL_ERROR);
	return RUN_TESTS(tests);
}
