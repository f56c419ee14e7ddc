/*
 * Tests which ESP states a host may create without beginning a new life (net/overlay/esp_ledger.h).
 */
#include "unit/test.h"

#include <unistd.h>

#include "base/limits/network/encryption.h"
#include "net/overlay/esp_ledger.h"

static char folder[] = "/tmp/shoal-ledger-XXXXXX";
static const struct net_host host = {.netns_dir = folder};

/* Runs one reconciliation that wants `n` states of the swarm's only epoch. */
static bool admits(uint64_t epoch, uint32_t lives, uint32_t n, bool in_kernel)
{
	struct net_transit_peer peer = {.keys = {{.epoch = epoch}}, .key_count = 1};
	struct net_transit_keys keys = {.peers = &peer, .count = n > 0};
	struct err e = ERR_INIT;
	struct esp_ledger l;
	bool all = true;

	assert_ok(esp_ledger_read(&host, &keys, &l, &e), &e);
	for (uint32_t spi = 0; spi < n; spi++)
		all &= esp_ledger_admit(&l, (struct esp_made){epoch, spi, lives}, in_kernel);
	if (all)
		assert_ok(esp_ledger_write(&host, &l, &e), &e);
	esp_ledger_done(&l);
	return all;
}

static void no_state_is_made_twice(void **state)
{
	assert_true(admits(1, 9, 2, false));
	assert_true(admits(1, 9, 2, true));
	assert_false(admits(1, 9, 2, false));
	assert_true(admits(1, 0, 0, false)); /* the peer is removed */
	assert_true(admits(1, 7, 2, false)); /* another peer replaces it */
	assert_false(admits(1, 9, 2, false));
	esp_ledger_remove(&host);
	assert_true(admits(1, 9, 2, false));
}

static void dropped_epochs_make_room(void **state)
{
	assert_true(admits(2, 9, LIMIT_ESP_LEDGER, false));
	assert_false(admits(2, 7, 1, false));
	assert_true(admits(3, 7, 1, false));
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(no_state_is_made_twice),
					   TEST(dropped_epochs_make_room)};
	int failed;

	if (!mkdtemp(folder))
		return 1;
	failed = RUN_TESTS(tests);
	esp_ledger_remove(&host);
	return rmdir(folder) < 0 || failed;
}
