/*
 * Tests the translation of iptables rules into exemptions from the forward guard.
 */
#include "unit/test.h"

#include <sys/socket.h>

#include "base/buf.h"
#include "base/limits/network/drift.h"
#include "base/mem.h"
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
	expect("-A FORWARD -p tcp -m multiport --dports 80,90:99 -m state --state NEW -j ACCEPT",
	       " meta l4proto { 6, 255 } @th,16,16 { 80, 90-99 }");
	expect("-A FORWARD -p gre -j ACCEPT", " meta l4proto { 47, 255 }");
}

static void an_exemption_is_wider_than_its_rule_only_if_iptables_drops_the_rest(void **state)
{
	static const char *const rules[] = {
		"-A FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT",
		"-A FORWARD -m set --match-set vpn src -j a\n-A a -j ACCEPT",
		"-A FORWARD -m socket -j ACCEPT",
		"-A FORWARD -f -j ACCEPT",
		"-A FORWARD -i a\";b -j ACCEPT",
		"-A FORWARD -s 1.2.3.4/255.0.255.0 -j ACCEPT",
		"-A FORWARD -j a\n-A a -i eth0 -j RETURN\n-A a -j ACCEPT",
		"-A FORWARD -j FORWARD",
	};

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		auto_free char *dropping = xasprintf("-P FORWARD DROP\n%s", rules[i]);

		expect(rules[i], NULL);
		expect(dropping, "");
	}
}

static void rules_that_admit_nothing_new_are_skipped(void **state)
{
	expect("", NULL);
	expect("-A INPUT -j ACCEPT\n-A FORWARD -j DROP\n-A FORWARD -j LOG\n-A\n\" -j", NULL);
	expect("-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", NULL);
	expect("-A FORWARD -m devgroup --src-group 0x73680001 -j ACCEPT", NULL);
	expect("-A FORWARD -m physdev --physdev-is-bridged -j ACCEPT", NULL);
}

static void exemptions_are_limited(void **state)
{
	auto_buf rules = BUF_INIT(1 << 20);
	struct strs found = {0};

	for (unsigned i = 0; i <= LIMIT_GUARD_EXEMPTIONS; i++)
		buf_addf(&rules, "-A FORWARD -i tun%u -j ACCEPT\n", i);
	net_exemptions_parse(buf_text(&rules), AF_INET, &found);
	assert_int_equal(found.n, LIMIT_GUARD_EXEMPTIONS);
	strs_done(&found);
	buf_addf(&rules, "-P FORWARD DROP\n");
	expect(buf_text(&rules), "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(conditions_are_copied_along_jumps),
		TEST(rules_that_admit_nothing_new_are_skipped),
		TEST(an_exemption_is_wider_than_its_rule_only_if_iptables_drops_the_rest),
		TEST(exemptions_are_limited)};

	return RUN_TESTS(tests);
}
