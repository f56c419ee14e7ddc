/*
 * Tests the detection of ufw and of rules in DOCKER-USER, with each backend and address family.
 */
#include "unit/net/place.h"

#include "net/firewall/bypassed.h"
#include "net/firewall_diagnose.h"

static unsigned flags_of(struct place *p)
{
	struct net_diagnosis d = {0};
	struct err e = ERR_INIT;

	assert_ok(net_firewall_examine(&p->h, &d, &e), &e);
	return (d.bypassed | net_bypassed_legacy(p->h.netns_fd)) & ~(unsigned)NET_LEGACY_IN_USE;
}

static void only_the_operators_rules_count(void **state)
{
	static const char *const programs[] = {"iptables-nft", "ip6tables-nft", "iptables-legacy",
					       "ip6tables-legacy"};
	static const struct {
		const char *arguments;
		unsigned flags;
	} steps[] = {
		{"-N DOCKER-USER", 0},
		{"-N DOCKER-USER2", 0},
		{"-A DOCKER-USER2 -j DROP", 0},
		{"-A FORWARD -j DOCKER-USER", 0},
		{"-A DOCKER-USER -j RETURN", 0},
		{"-R DOCKER-USER 1 -j DROP", NET_BYPASSED_DOCKER_USER},
		{"-R DOCKER-USER 1 -i eth0 -j RETURN", NET_BYPASSED_DOCKER_USER},
		{"-R DOCKER-USER 1 -m conntrack --ctstate NEW -j RETURN", NET_BYPASSED_DOCKER_USER},
		{"-R DOCKER-USER 1 -j DOCKER-USER2", NET_BYPASSED_DOCKER_USER},
		{"-F DOCKER-USER", 0},
		{"-N ufw-before-input", 0},
		{"-N ufw-user-input", NET_BYPASSED_UFW},
		{"-X ufw-user-input", 0},
		{"-N ufw6-user-input", NET_BYPASSED_UFW},
		{"-X ufw6-user-input", 0},
	};
	struct place p = place_new();

	for (size_t i = 0; i < ARRAY_LEN(programs); i++)
		for (size_t j = 0; j < ARRAY_LEN(steps); j++) {
			world_run(p.host, "%s -w %s", programs[i], steps[j].arguments);
			if (flags_of(&p) != steps[j].flags)
				fail_msg("after %s %s: %u", programs[i], steps[j].arguments,
					 flags_of(&p));
		}
	place_done(&p);
}

static void a_query_creates_no_legacy_table(void **state)
{
	struct place p = place_new();

	assert_int_equal(net_bypassed_legacy(p.h.netns_fd), 0);
	assert_int_equal(net_bypassed_legacy(p.h.netns_fd), 0);
	world_run(p.host, "iptables-legacy -w -P FORWARD DROP");
	assert_int_equal(net_bypassed_legacy(p.h.netns_fd), NET_LEGACY_IN_USE);
	place_done(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_operators_rules_count),
		TEST(a_query_creates_no_legacy_table),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
