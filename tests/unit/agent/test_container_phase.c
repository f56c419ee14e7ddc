/*
 * Tests of the table of transitions in agent/container/state/container_phase.c.
 */
#include "unit/test.h"

#include "agent/container/state/container_phase.h"

#define BIT(n) (1u << (n))
#define ALL_PHASES (BIT(PHASE_COUNT) - 1)

/* Returns the phases that `events` lead to from `from`, in any number of steps. */
static unsigned reachable(enum container_phase from, unsigned events)
{
	unsigned ret = BIT(from);

	for (int i = 0; i < PHASE_COUNT; i++)
		for (enum container_phase p = 0; p < PHASE_COUNT; p++)
			for (enum phase_event e = 0; e < PHASE_EVENTS; e++)
				if ((ret & BIT(p)) && (events & BIT(e)))
					ret |= BIT(container_phase_next(p, e));
	return ret & ALL_PHASES;
}

static void every_phase_is_reachable_and_can_end_in_a_removal(void **state)
{
	assert_int_equal(reachable(PHASE_STOPPED, ~0u), ALL_PHASES);
	for (enum container_phase p = 0; p < PHASE_COUNT; p++)
		assert_true(reachable(p, ~0u) & BIT(PHASE_REMOVED));
}

static void a_container_with_a_shim_must_exit_before_anything_else(void **state)
{
	const unsigned with_shim = BIT(PHASE_LAUNCHING) | BIT(PHASE_ABORTING) | BIT(PHASE_RUNNING) |
				   BIT(PHASE_KILLING) | BIT(PHASE_LOST);

	assert_int_equal(reachable(PHASE_LAUNCHING, ~BIT(PHASE_ON_EXIT)), with_shim);
}

static void a_removal_is_never_undone(void **state)
{
	assert_int_equal(reachable(PHASE_REMOVING, ~0u),
			 BIT(PHASE_REMOVING) | BIT(PHASE_DEAD) | BIT(PHASE_REMOVED));
}

static enum container_status_kind status_after_failed_start(enum container_status_kind status)
{
	struct container c = {.status = status};

	container_phase_apply(&c, PHASE_ON_START);
	container_phase_apply(&c, PHASE_ON_FAILED);
	container_phase_apply(&c, PHASE_ON_STOP);
	return c.status;
}

static void a_failed_start_keeps_the_status(void **state)
{
	assert_int_equal(status_after_failed_start(CONTAINER_CREATED), CONTAINER_CREATED);
	assert_int_equal(status_after_failed_start(CONTAINER_EXITED), CONTAINER_EXITED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(every_phase_is_reachable_and_can_end_in_a_removal),
		TEST(a_container_with_a_shim_must_exit_before_anything_else),
		TEST(a_removal_is_never_undone),
		TEST(a_failed_start_keeps_the_status),
	};

	return RUN_TESTS(tests);
}
