/*
 * Tests for runtime/registry/policy/proxy.h.
 */
#include "unit/test.h"

#include "base/mem.h"
#include "runtime/registry/policy/proxy.h"

static void no_proxy_follows_the_rules_of_go(void **state)
{
	static const struct {
		const char *list, *url;
		bool direct;
	} rows[] = {
		{"", "https://a.test", false},
		{"", "https://localhost:5000", true},
		{"", "https://127.1.2.3", true},
		{"", "https://[::1]", true},
		{"x.test, * ", "https://10.0.0.1", true},
		{"a.test", "https://A.test", true},
		{"A.TEST", "https://b.a.test:1", true},
		{"a.test", "https://ba.test", false},
		{".a.test", "https://b.a.test", true},
		{".a.test", "https://a.test", false},
		{"*.a.test", "https://c.b.a.test", true},
		{"*.a.test", "https://a.test", false},
		{"*a.test", "https://ba.test", false},
		{"a.test:443", "https://a.test", true},
		{"a.test:443", "http://a.test", false},
		{"*.test:5000", "https://a.test:5000", true},
		{"a.test:x,:443,,", "https://a.test", false},
		{"10.0.0.1/8", "https://10.9.9.9:1", true},
		{"10.0.0.0/8", "https://11.0.0.1", false},
		{"10.0.0.1:80", "http://10.0.0.1", true},
		{"10.0.0.1:80", "https://10.0.0.1", false},
		{"fd00:0::1", "https://[fd00::1]:5000", true},
		{"[fd00::1]:5000", "https://[fd00::1]:5000", true},
		{"[fd00::1]:5000", "https://[fd00::1]", false},
		{"fd00::/8", "https://[fd00::1]", true},
	};
	char url[] = "p:1";

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *list = xstrdup(rows[i].list), *proxy = NULL;
		const struct registry_proxies p = {url, url, list};
		struct origin target;

		assert_int_equal(origin_parse(rows[i].url, &target), 0);
		proxy = proxy_for(&p, &target);
		if (!proxy != rows[i].direct)
			fail_msg("%s with %s", rows[i].url, list);
	}
}

static void proxy_urls_are_completed(void **state)
{
	static const char *const rows[][2] = {
		{"p.test", "http://p.test:80"},
		{"p.test:3128/", "http://p.test:3128"},
		{"https://p.test", "https://p.test"},
		{"socks5://[fd00::1]:9", "socks5h://[fd00::1]:9"},
		{"http://me@corp:p@ss@[fd00::1]", "http://me%40corp:p%40ss@[fd00::1]:80"},
	};

	assert_null(proxy_url(""));
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *url = proxy_url(rows[i][0]);

		assert_string_equal(url, rows[i][1]);
	}
}

static void no_proxy_is_translated_for_git(void **state)
{
	static const char *const rows[][3] = {
		{"a.test,*", NULL, "*"},
		{"*.a.test, b.test:1,10.0.0.0/8", NULL,
		 "localhost,127.0.0.0/8,::1,.a.test,10.0.0.0/8"},
		{"b.test:1", "http://b.test:1/", "localhost,127.0.0.0/8,::1,b.test"},
		{".a.test", "https://a.test/", "localhost,127.0.0.0/8,::1"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *none = xstrdup(rows[i][0]);
		auto_free char *list =
			proxy_bypass_list(&(struct registry_proxies){.none = none}, rows[i][1]);

		assert_string_equal(list, rows[i][2]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(no_proxy_follows_the_rules_of_go),
		TEST(proxy_urls_are_completed),
		TEST(no_proxy_is_translated_for_git),
	};

	return RUN_TESTS(tests);
}
