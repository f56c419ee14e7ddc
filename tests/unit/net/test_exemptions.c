/*
 * Tests the translation of iptables rules into exemptions from the forward guard.
 */
#include "unit/test.h"

#include <sys/socket.h>

#include "base/buf.h"
#include "base/limits/drift.h"
#include "net/firewall/exemptions.h"

/* `expected` is what follows the family in the only exemption, or NULL for none. */
static void expect(const char *rules, const char *expected)
{
	struct strs found = {0};

	net_exemptions_parse(rules, AF_INET, &found);
	assert_int_equal(found.n, expected != NULL);
	if (expected)
		assert_string_equal(found.v[0] + strlen("meta nfproto ipv4"), expected);
	strs_done(&found);
}

static void conditions_are_copied_along_jumps(void **state)
{
	expect("-P FORWARD ACCEPT\n-A FORWARD -i wg+ ! -o eth0 -j ACCEPT\n",
	       " iifname \"wg*\" oifname != \"eth0\"");
	expect("-A FORWARD -s 10.8.0.0/24 -g a\n-A a ! -d 10.0.0.0/8 -j ACCEPT\n-A b -j ACCEPT",
	       " ip saddr 10.8.0.0/24 ip daddr != 10.0.0.0/8");
	expect("-A FORWARD -m comment --comment \"a \\\" -i b\" -o c -j ACCEPT", " oifname \"c\"");
	expect("-A FORWARD -i a\";b -s 1.2.3.4/255.0.255.0 -j ACCEPT", "");
}

static void rules_that_admit_nothing_new_are_skipped(void **state)
{
	expect("", NULL);
	expect("-A INPUT -j ACCEPT\n-A FORWARD -j DROP\n-A FORWARD -j LOG\n-A\n\" -j", NULL);
	expect("-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", NULL);
	expect("-A FORWARD -m devgroup --src-group 0x73680001 -j ACCEPT", NULL);
	expect("-A FORWARD -m physdev --physdev-is-bridged -j ACCEPT", NULL);
}

static void too_many_rules_exempt_the_family(void **state)
{
	auto_buf rules = BUF_INIT(1 << 20);

	for (unsigned i = 0; i <= LIMIT_GUARD_EXEMPTIONS; i++)
		buf_addf(&rules, "-A FORWARD -i tun%u -j ACCEPT\n", i);
	expect(buf_text(&rules), "");
	expect("-A FORWARD -j FORWARD", "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(conditions_are_copied_along_jumps),
					   TEST(rules_that_admit_nothing_new_are_skipped),
					   TEST(too_many_rules_exempt_the_family)};

	return RUN_TESTS(tests);
}
