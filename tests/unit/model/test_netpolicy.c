/*
 * Tests the syntax of network policies, and which services their rules name.
 */
#include "unit/test.h"

#include "base/limits/network/policy.h"
#include "model/netpolicy/netpolicy.h"

static int parse(const char *text, const char *stack, struct netpolicy_rules *ret)
{
	const struct netpolicy p = {.from = (char *)text, .stack = (char *)stack};

	netpolicy_rules_done(ret);
	return netpolicy_parse(&p, NETPOLICY_FROM, ret, NULL);
}

static void a_rule_names_the_services_of_one_stack(void **state)
{
	static const struct {
		const char *rule, *own, *service, *stack;
		bool named;
	} cases[] = {
		{"web", NULL, "web", NULL, true},
		{"web", "shop", "shop_web", "shop", true},
		{"web", "shop", "web", NULL, false},
		{"/web", "shop", "web", NULL, true},
		{"/a_web", "shop", "a_web", "a", false},
		{"edge_proxy:80", "shop", "edge_proxy", "edge", true},
		{"edge_proxy", "shop", "edge_proxy", NULL, true},
		{"shop_*", NULL, "shop_eu_web", "shop", true},
		{"shop_*", NULL, "shop_eu_web", "shop_eu", false},
		{"shop_*", NULL, "shopping", NULL, false},
		{"shop_eu_*", NULL, "shop_eu_web", "shop", false},
		{"shop_eu_*", NULL, "shop_eu_web", "shop_eu", true},
		{"shop_eu_web", NULL, "shop_eu_web", "shop_eu", false},
		{"shop_eu_web", "shop_eu", "shop_eu_web", "shop_eu", true},
		{"shop_eu/web", NULL, "shop_eu_web", "shop_eu", true},
		{"shop_eu/web", NULL, "shop_eu_web", "shop", false},
		{"./*", "shop-pr-2", "shop-pr-2_web", "shop-pr-2", true},
		{"./*:80", "shop-pr-2", "shop_web", "shop", false},
		{"./*", "shop", "shop_eu_web", "shop_eu", false},
		{"./api_server", "shop", "shop_api_server", "shop", true},
		{"./api_server", "shop", "api_server", "api", false},
		{"*", "shop", "a_b", "a", true},
		{"*", NULL, NULL, NULL, false},
		{"0.0.0.0/0", NULL, "web", NULL, false},
	};
	auto_netpolicy_rules rules = {0};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(parse(cases[i].rule, cases[i].own, &rules), 0);
		if (netpolicy_rule_names(rules.v, cases[i].service, cases[i].stack) !=
		    cases[i].named)
			fail_msg("case %zu: %s", i, cases[i].rule);
	}
}

static void ranges_and_ports_are_parsed(void **state)
{
	auto_netpolicy_rules rules = {0};
	char text[NET_PREFIX_TEXT];

	assert_int_equal(parse("10.1.2.3/8:80,\n [fd00::/64]:5-9/udp, fd00::1", NULL, &rules), 0);
	assert_int_equal(rules.n, 3);
	assert_string_equal(net_prefix_format(&rules.v[0].range, text), "10.0.0.0/8");
	assert_true(netpolicy_rule_has_port(&rules.v[0], "tcp", 80));
	assert_false(netpolicy_rule_has_port(&rules.v[0], "udp", 80));
	assert_true(netpolicy_rule_has_port(&rules.v[1], "udp", 9));
	assert_false(netpolicy_rule_has_port(&rules.v[1], "udp", 10));
	assert_string_equal(net_prefix_format(&rules.v[2].range, text), "fd00::1/128");
}

static void an_invalid_list_allows_nothing(void **state)
{
	static const char *const lists[] = {"",        ",",     "a,none",   "a:",     "a:0",
					    "a:65536", "a:9-5", "a:1/icmp", ":80",    "shop*",
					    "_*",      "/*",    "/",        "a_",     "a_*b",
					    "a/b/c",   "[a]",   "[::1",     "[::1]x", "1.2.3.4/33",
					    "a.b",     "a\"b",  "./",       "../*",   "./a/b"};
	auto_netpolicy_rules rules = {0};

	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		if (parse(lists[i], "shop", &rules) != -EINVAL || rules.n)
			fail_msg("%s was accepted", lists[i]);
	assert_int_equal(parse("./*", NULL, &rules), -EINVAL);
}

static void a_list_is_limited(void **state)
{
	char text[LIMIT_POLICY_TEXT + 2] = "";
	auto_netpolicy_rules rules = {0};

	for (size_t i = 0; i <= LIMIT_POLICY_RULES; i++) {
		text[2 * i] = 'a';
		text[2 * i + 1] = ',';
	}
	assert_int_equal(parse(text, NULL, &rules), -EINVAL);
	assert_int_equal(parse(text + 2, NULL, &rules), 0);
	memset(text, 'a', sizeof text - 1);
	assert_int_equal(parse(text, NULL, &rules), -EINVAL);
	assert_int_equal(parse(text + 1, NULL, &rules), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_rule_names_the_services_of_one_stack),
		TEST(ranges_and_ports_are_parsed),
		TEST(an_invalid_list_allows_nothing),
		TEST(a_list_is_limited),
	};

	return RUN_TESTS(tests);
}
