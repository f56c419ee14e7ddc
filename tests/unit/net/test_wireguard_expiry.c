/*
 * Tests when a WireGuard peer is reset (net/overlay/wireguard_expiry.h).
 */
#include "unit/test.h"

#include "base/mem.h"
#include "net/overlay/wireguard_expiry.h"

static struct net_transit_sessions known;

/* Reads `peers` peers whose last handshake has this date. Returns the number to reset. */
static size_t check(uint64_t now_ms, size_t peers, int64_t handshake)
{
	struct net_transit_sessions current = {xcalloc(peers + 1, sizeof *current.v), peers};
	const struct wireguard_session *expired[LIMIT_WIREGUARD_RESETS];

	for (size_t i = 0; i < peers; i++)
		current.v[i] = (struct wireguard_session){.public_key = {(uint8_t)i},
							  .handshake = {handshake}};
	wireguard_sessions_update(&known, &current, now_ms);
	return wireguard_sessions_expired(&known, now_ms, expired);
}

static void a_session_expires_by_measured_time_whatever_its_date(void **state)
{
	assert_int_equal(check(1000, 1, 9000), 0);
	assert_int_equal(check(1000 + WIREGUARD_SESSION_MS - 1, 1, 9000), 0);
	assert_int_equal(check(1000 + WIREGUARD_SESSION_MS, 1, 9000), 1);
	assert_int_equal(check(2000 + WIREGUARD_SESSION_MS, 1, 1800), 0);
	assert_int_equal(check(2000 + 2 * WIREGUARD_SESSION_MS, 1, 1800), 1);
}

static void a_first_handshake_is_not_interrupted(void **state)
{
	assert_int_equal(check(0, 0, 0), 0);
	assert_int_equal(check(WIREGUARD_SESSION_MS, 1, 0), 0);
	assert_int_equal(check(2ull * WIREGUARD_SESSION_MS, 1, 0), 1);
}

static void one_check_resets_a_limited_number_of_peers(void **state)
{
	assert_int_equal(check(0, LIMIT_WIREGUARD_RESETS + 1, 1), 0);
	assert_int_equal(check(WIREGUARD_SESSION_MS, LIMIT_WIREGUARD_RESETS + 1, 1),
			 LIMIT_WIREGUARD_RESETS);
}

static int sessions_forget(void **state)
{
	free(known.v);
	known = (struct net_transit_sessions){0};
	return 0;
}

#define CASE(f) cmocka_unit_test_teardown(f, sessions_forget)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_session_expires_by_measured_time_whatever_its_date),
		CASE(a_first_handshake_is_not_interrupted),
		CASE(one_check_resets_a_limited_number_of_peers),
	};

	return RUN_TESTS(tests);
}
