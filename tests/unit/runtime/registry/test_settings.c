/*
 * Tests for the validation and the defaults in runtime/registry/policy/settings.h.
 */
#include "runtime/registry/policy/settings.h"

#include "base/mem.h"
#include "unit/test.h"

static void what_is_refused(void **state)
{
	struct registry_settings good = {0};
	static const struct {
		const char *mirror, *insecure, *why;
		int64_t downloads;
	} all[] = {
		{"m.example", NULL, "registry-mirrors: \"m.example\" is not", 0},
		{"ftp://m.example", NULL, "registry-mirrors", 0},
		{"https://user@m.example", NULL, "registry-mirrors", 0},
		{NULL, "ftp://x", "insecure-registries: \"ftp://x\" is not", 0},
		{NULL, "x/y", "insecure-registries", 0},
		{NULL, "", "insecure-registries", 0},
		{NULL, NULL, "max-concurrent-downloads must be 1 or more, not -1", -1},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		struct registry_settings s = {.downloads = all[i].downloads};
		struct err e = ERR_INIT;

		if (all[i].mirror)
			strs_add(&s.mirrors, all[i].mirror);
		if (all[i].insecure)
			strs_add(&s.insecure, all[i].insecure);
		assert_int_equal(registry_settings_check(&s, &e), -EINVAL);
		assert_non_null(strstr(e.msg, all[i].why));
		table_done(&registry_settings_table, &s);
	}
	strs_add(&good.insecure, "http://r.example:5000"); /* dockerd accepts a scheme too */
	assert_int_equal(registry_settings_check(&good, NULL), 0);
	table_done(&registry_settings_table, &good);
}

static void what_is_not_said_is_filled_in(void **state)
{
	struct registry_settings s = {.proxies.https = xstrdup("http://own")};

	setenv("HTTPS_PROXY", "http://environment", 1);
	setenv("HTTP_PROXY", "", 1);
	setenv("http_proxy", "http://lower", 1);
	registry_settings_fill(&s);
	assert_string_equal(s.proxies.https, "http://own");
	assert_string_equal(s.proxies.http, "http://lower");
	assert_string_equal(s.certs, "/etc/docker/certs.d");
	assert_int_equal(s.downloads, 3);
	assert_int_equal(s.uploads, 5);
	assert_int_equal(s.attempts, 5);
	table_done(&registry_settings_table, &s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_is_refused),
		TEST(what_is_not_said_is_filled_in),
	};

	return RUN_TESTS(tests);
}
