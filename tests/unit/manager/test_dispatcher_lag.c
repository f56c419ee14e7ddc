/*
 * Tests of sessions with a manager whose store is older than the agent's latest assignments.
 */
#include "unit/manager/dispatcher_rig.h"

#define FOLLOWER 0
#define LEADER (RIG_MANAGERS - 1)

/*
 * Reconnects agent 0, whose assignments are `ahead` versions newer than the manager's store.
 * Returns the code with which the manager closed the session, or 0 if it sent the agent its tables.
 */
static int reconnect(unsigned manager, uint64_t ahead)
{
	struct agent *a = &agents[0];
	int code = 0;

	a->assigned_version = store_version(rig.managers[manager].store) + ahead;
	a->tables[OVERLAY].version = a->tables[OVERLAY].wholes = 0;
	a->stream.close_code = &code;
	agent_open(0, manager);
	turns(1000);
	a->stream.close_code = NULL;
	assert_int_equal(a->tables[OVERLAY].wholes, code == 0);
	return code;
}

static void a_follower_refuses_only_while_it_lags(void **state)
{
	assert_int_equal(reconnect(FOLLOWER, 1), -EAGAIN);
	assert_int_equal(reconnect(FOLLOWER, 0), 0);
}

/* The leader's store is older than the assignments after a restore from a backup. */
static void the_leader_never_refuses(void **state)
{
	assert_int_equal(reconnect(LEADER, 1), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SWARM_TEST(a_follower_refuses_only_while_it_lags),
		SWARM_TEST(the_leader_never_refuses),
	};

	log_set_level(LOG_LEVEL_ERROR);
	return RUN_TESTS(tests);
}
