/*
 * Tests of host probing (manager/liveness/hosts.h).
 *
 * They check which hosts are probed, how often, and when silence is reported. The test answers the
 * probes and advances the clock.
 */
#include "unit/test.h"

#include <stdio.h>

#include "base/limits/ids.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/liveness/hosts.h"
#include "manager/liveness/liveness.h"

#define A "hosta00000000000000000000"
#define LOOK_MS 250

struct rig {
	struct world world;
	struct hosts *hosts;
	uint64_t now_ms;
	unsigned asked, canceled, told;
	uint64_t silent_ms;
	bool waits; /* a probe is pending */
	char last[ID_CLUSTER_LEN + 1];
};

static uint64_t mono_ms(void *arg)
{
	return ((struct rig *)arg)->now_ms;
}

static void *probe(void *arg, const char *node, const char *address)
{
	struct rig *r = arg;

	assert_string_equal(address, "192.0.2.1:2377");
	(void)snprintf(r->last, sizeof r->last, "%s", node);
	r->asked++;
	r->waits = true;
	return r;
}

static void cancel(void *arg, void *asked)
{
	struct rig *r = arg;

	assert_ptr_equal(asked, r);
	r->canceled++;
}

static void silent(void *arg, const char *node, uint64_t ms)
{
	struct rig *r = arg;

	assert_string_equal(node, A);
	r->told++;
	r->silent_ms = ms;
}

static struct rig *rig_new(void)
{
	struct rig *r = xcalloc(1, sizeof *r);
	const struct hosts_config config = {
		.world = &r->world, .arg = r, .probe = probe, .cancel = cancel, .silent = silent};

	r->world = (struct world){.arg = r, .mono_ms = mono_ms};
	r->now_ms = 100000;
	r->hosts = hosts_new(&config);
	return r;
}

static void rig_done(struct rig *r)
{
	hosts_free(r->hosts);
	free(r);
}

/* Advances the clock, completing each probe by the next poll with the given result. */
static void pass(struct rig *r, uint64_t ms, bool asked, bool answered)
{
	for (uint64_t i = 0; i < ms; i += LOOK_MS) {
		hosts_poll(r->hosts);
		r->now_ms += LOOK_MS;
		if (r->waits)
			hosts_probe_done(r->hosts, r->last, asked, answered);
		r->waits = false;
	}
}

/* A host that refused connections while its daemon was down, and then falls silent, is reported. */
static void test_who_answered_and_falls_silent_is_told_of(void **state)
{
	struct rig *r = rig_new();

	(void)state;
	hosts_watch(r->hosts, A, "192.0.2.1:2377", 20000);
	pass(r, 5000, true, true);
	assert_in_range(r->asked, 3, 6);
	assert_int_equal(r->told, 0);
	pass(r, 1500, true, false); /* one lost probe is tolerated */
	assert_true(r->silent_ms <= LIVENESS_SUSPECT_MS);
	pass(r, 3000, true, false);
	assert_true(r->told > 0);
	assert_in_range(r->silent_ms, 3000, 5000);
	r->told = 0;
	pass(r, 1250, true, true);
	assert_int_equal(hosts_is_responsive(r->hosts, A), true);
	r->told = 0;
	pass(r, 1000, true, true);
	assert_int_equal(r->told, 0);
	rig_done(r);
}

/* A host that never responded may be behind a firewall, so it is neither reported nor retried. */
static void test_who_never_answered_is_left_alone(void **state)
{
	struct rig *r = rig_new();

	(void)state;
	hosts_watch(r->hosts, A, "192.0.2.1:2377", 20000);
	pass(r, 10000, true, false);
	assert_int_equal(r->asked, 1);
	assert_int_equal(r->told, 0);
	/* Probing resumes once the host has been heard from in another way. */
	hosts_record_traffic(r->hosts, A, 0);
	pass(r, 5000, true, false);
	assert_true(r->asked > 1);
	assert_true(r->told > 0);
	rig_done(r);
}

/* A local failure to send a probe does not count as the other host's silence. */
static void test_who_cannot_ask_accuses_nobody(void **state)
{
	struct rig *r = rig_new();

	(void)state;
	hosts_watch(r->hosts, A, "192.0.2.1:2377", 60000);
	hosts_record_traffic(r->hosts, A, 0);
	pass(r, 20000, false, false);
	assert_true(r->asked > 5);
	assert_int_equal(r->told, 0);
	rig_done(r);
}

static void test_nobody_is_asked_who_is_heard_or_forgotten(void **state)
{
	struct rig *r = rig_new();

	(void)state;
	hosts_watch(r->hosts, A, "192.0.2.1:2377", 5000);
	for (unsigned i = 0; i < 10; i++) {
		hosts_record_traffic(r->hosts, A, 900);
		pass(r, LOOK_MS, true, false);
	}
	assert_int_equal(r->asked, 0);
	pass(r, 1000, true, true);
	assert_int_equal(r->asked, 1);
	hosts_poll(r->hosts);
	pass(r, 10000, true, true); /* the watch expires */
	r->asked = 0;
	pass(r, 3000, true, true);
	assert_int_equal(r->asked, 0);
	hosts_watch(r->hosts, A, "192.0.2.1:2377", 5000);
	hosts_poll(r->hosts);
	assert_int_equal(r->asked, 1);
	hosts_forget(r->hosts, A);
	assert_int_equal(r->canceled, 1);
	hosts_probe_done(r->hosts, A, true, false); /* a late result is ignored */
	rig_done(r);
}

/* When many sessions end at once, only some hosts are probed. The rest rely on heartbeats. */
static void test_bound(void **state)
{
	struct rig *r = rig_new();
	char id[ID_CLUSTER_LEN + 1];

	(void)state;
	for (unsigned i = 0; i < 2 * LIMIT_HOSTS_ASKED; i++) {
		(void)snprintf(id, sizeof id, "many%021u", i);
		hosts_watch(r->hosts, id, "192.0.2.1:2377", 5000);
	}
	hosts_poll(r->hosts);
	assert_int_equal(r->asked, LIMIT_HOSTS_ASKED);
	hosts_poll(r->hosts);
	assert_int_equal(r->asked, LIMIT_HOSTS_ASKED);
	rig_done(r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_who_answered_and_falls_silent_is_told_of),
		TEST(test_who_never_answered_is_left_alone),
		TEST(test_who_cannot_ask_accuses_nobody),
		TEST(test_nobody_is_asked_who_is_heard_or_forgotten),
		TEST(test_bound),
	};

	return RUN_TESTS(tests);
}
