/*
 * Tests the backoff of repairs that another program undoes.
 */
#include "unit/test.h"

#include "agent/network/state/drift_log.h"
#include "base/limits/network/drift.h"
#include "net/kernel/drift.h"

/* Finds the same drift at `now`, and returns the delay until it may be repaired again. */
static uint64_t repair(struct drift_log *log, uint64_t now, bool expected)
{
	struct net_drift d = {.repair = true};
	uint64_t next;

	drift_log_hold(log, &d, now);
	assert_int_equal(drift_found(&d, "interface a", "is down"), expected);
	drift_log_add(log, "network n", &d, NULL, now);
	next = drift_log_next(log, &d, now);
	drift_done(&d);
	return next - now;
}

static bool warns(const struct drift_log *log, uint64_t now)
{
	struct strs warnings = {0};
	size_t n;

	drift_log_warn(log, "network n", now, &warnings);
	n = warnings.n;
	strs_done(&warnings);
	return n;
}

static void backoff_grows_and_ends_when_a_repair_lasts(void **state)
{
	struct drift_log log = {0};
	uint64_t now = 1, delay = 0;

	for (int i = 1; i < LIMIT_DRIFT_FREE_REPAIRS; i++)
		assert_int_equal(repair(&log, now, true), 0);
	assert_false(warns(&log, now));
	for (int i = 0; i < 40; i++) {
		now += delay;
		delay = repair(&log, now, true);
		assert_int_equal(repair(&log, now + delay - 1, false), 1);
	}
	assert_int_equal(delay, LIMIT_DRIFT_BACKOFF_MS);
	assert_true(warns(&log, now + delay));
	assert_false(warns(&log, now + 2 * delay));
	assert_int_equal(repair(&log, now + 2 * delay, true), 0);
	drift_log_done(&log);
}

static void the_records_are_limited(void **state)
{
	struct net_drift d = {.repair = true};
	struct drift_log log = {0};

	for (int i = 0; i <= LIMIT_DRIFT_RECORDS; i++)
		assert_true(drift_found(&d, "route", "%d is missing", i));
	drift_log_add(&log, "network n", &d, NULL, 1);
	assert_int_equal(log.records.n, LIMIT_DRIFT_RECORDS);
	drift_done(&d);
	drift_log_done(&log);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(backoff_grows_and_ends_when_a_repair_lasts),
					   TEST(the_records_are_limited)};

	return RUN_TESTS(tests);
}
