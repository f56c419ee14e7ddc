/*
 * Tests for runtime/registry/policy/policy.h, one table for each of its decisions.
 */
#include "unit/test.h"

#include "base/buf.h"
#include "base/limits/registry.h"
#include "runtime/registry/policy/policy.h"

#define STATUS(n, wait, ...)                                                         \
	{                                                                            \
		.kind = FAILURE_STATUS, .status = (n), .wait_s = (wait), __VA_ARGS__ \
	}

static struct origin origin(const char *url)
{
	struct origin ret;

	assert_int_equal(origin_parse(url, &ret), 0);
	return ret;
}

static void endpoints_of(const char *domain, bool push, struct endpoints *ret)
{
	struct registry_settings s = {0};

	strs_add(&s.mirrors, "https://m.test/hub/");
	strs_add(&s.mirrors, "http://plain.test");
	strs_add(&s.mirrors, "https://old.test");
	strs_add(&s.mirrors, "https://localhost:1");
	strs_add(&s.insecure, "10.1.0.0/16");
	strs_add(&s.insecure, "fd00::/8");
	strs_add(&s.insecure, "old.test");
	strs_add(&s.insecure, "http://One.test:443");
	strs_add(&s.insecure, REGISTRY_HUB_HOST);
	policy_endpoints(&s, domain, push, ret);
	table_done(&registry_settings_table, &s);
}

static void endpoints_are_listed_in_order(void **state)
{
	static const struct {
		const char *domain;
		bool push;
		const char *want; /* "!" marks an insecure one */
	} rows[] = {
		{"docker.io", false,
		 "https://m.test/hub http://plain.test https://old.test! https://localhost:1! "
		 "https://registry-1.docker.io "},
		{"docker.io", true, "https://registry-1.docker.io "},
		{"r.test:5000", false, "https://r.test:5000 "},
		{"localhost:5000", false, "https://localhost:5000! "},
		{"127.0.0.9", true, "https://127.0.0.9! "},
		{"[::1]:5000", true, "https://[::1]:5000! "},
		{"[fd00::1]", true, "https://[fd00::1]! "},
		{"10.1.2.3:80", false, "https://10.1.2.3:80! "},
		{"10.2.2.3", false, "https://10.2.2.3 "},
		{"old.test:1", false, "https://old.test:1! "},
		{"one.test", false, "https://one.test! "},
		{"one.test:5000", false, "https://one.test:5000 "},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_buf text = BUF_INIT(1024);
		struct endpoints all;

		endpoints_of(rows[i].domain, rows[i].push, &all);
		LIST_EACH (ep, &all.list)
			(void)buf_addf(&text, "%s%s ", ep->base,
				       ep->state & ENDPOINT_INSECURE ? "!" : "");
		assert_string_equal(buf_text(&text), rows[i].want);
		endpoints_done(&all);
	}
}

static void http_follows_only_a_failed_handshake(void **state)
{
	static const struct {
		const char *domain;
		unsigned state;
		enum failure_kind kind;
		bool plain, resolve;
	} rows[] = {
		{"old.test", 0, FAILURE_CONNECT, true, false},
		{"old.test", 0, FAILURE_NOT_TLS, true, false},
		{"old.test", 0, FAILURE_PROXY, true, false},
		{"old.test", ENDPOINT_TLS, FAILURE_CONNECT, false, false},
		{"old.test", 0, FAILURE_BROKEN, false, false},
		{"old.test", 0, FAILURE_SILENT, false, false},
		{"old.test", 0, FAILURE_STATUS, false, false},
		{"r.test", 0, FAILURE_NOT_TLS, false, true},
		{"r.test", ENDPOINT_TLS, FAILURE_UNTRUSTED, false, true},
		{"r.test", ENDPOINT_RESOLVED, FAILURE_NOT_TLS, false, false},
		{"r.test", 0, FAILURE_NAME, false, false},
		{"docker.io", 0, FAILURE_UNTRUSTED, false, false},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct failure f = {.kind = rows[i].kind};
		struct endpoints all;

		endpoints_of(rows[i].domain, true, &all);
		all.list.v->state |= rows[i].state;
		if (policy_should_try_plain(all.list.v, &f) != rows[i].plain ||
		    policy_should_resolve(all.list.v, &f) != rows[i].resolve)
			fail_msg("row %zu", i);
		endpoints_done(&all);
	}
}

static void a_failed_mirror_is_passed_or_demoted(void **state)
{
	static const struct {
		struct failure f;
		bool head;
		enum mirror_verdict want;
	} rows[] = {
		{STATUS(404, -1), false, MIRROR_PASS},
		{STATUS(405, -1), true, MIRROR_STOP},
		{STATUS(401, -1), false, MIRROR_DEMOTE},
		{STATUS(502, -1), true, MIRROR_DEMOTE},
		{{.kind = FAILURE_CONNECT}, false, MIRROR_DEMOTE},
		{{.kind = FAILURE_LOCAL}, false, MIRROR_STOP},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_int_equal(policy_after_mirror(&rows[i].f, rows[i].head), rows[i].want);
}

static void credentials_stay_with_their_origin(void **state)
{
	static const struct {
		const char *domain, *url;
		unsigned index, state;
		bool want;
	} rows[] = {
		{"r.test", "https://R.test:443/x", 0, 0, true},
		{"r.test:443", "https://r.test", 0, 0, true},
		{"r.test", "https://r.test:444", 0, 0, false},
		{"r.test", "https://r.test@other.test", 0, 0, false},
		{"r.test", "https://cdn.r.test", 0, 0, false},
		{"r.test", "http://r.test", 0, 0, false},
		{"old.test", "http://old.test:80", 0, 0, true},
		{"old.test", "http://old.test", 0, ENDPOINT_TLS, false},
		{"old.test", "http://old.test", 0, ENDPOINT_TLS_RECENT, false},
		{"old.test", "https://old.test", 0, ENDPOINT_PLAIN, true},
		{"docker.io", "https://m.test", 0, 0, true},
		{"docker.io", "http://plain.test", 1, 0, false},
		{"docker.io", "https://old.test", 2, 0, false},
		{"docker.io", "https://localhost:1", 3, 0, true},
		{"docker.io", "http://registry-1.docker.io", 4, 0, false},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct origin target = origin(rows[i].url);
		struct endpoints all;

		endpoints_of(rows[i].domain, false, &all);
		all.list.v[rows[i].index].state |= rows[i].state;
		if (policy_login_applies(&all.list.v[rows[i].index], &target) != rows[i].want)
			fail_msg("row %zu", i);
		endpoints_done(&all);
	}
}

static void https_is_remembered_for_a_while(void **state)
{
	assert_true(policy_tls_is_recent(LIMIT_REGISTRY_TLS_MEMORY_S * 1000ULL - 1));
	assert_false(policy_tls_is_recent(LIMIT_REGISTRY_TLS_MEMORY_S * 1000ULL));
}

static void token_servers_and_redirects(void **state)
{
	static const struct {
		const char *from, *to;
		bool realm, login_follows, follow;
	} rows[] = {
		{"https://a.test", "https://a.test:443/b", true, true, true},
		{"https://a.test", "https://b.test", true, false, true},
		{"https://a.test", "http://a.test", false, false, false},
		{"http://a.test", "https://a.test", true, true, true},
		{"http://a.test", "http://b.test", true, false, true},
	};
	const struct endpoint secure = {0};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct origin from = origin(rows[i].from), to = origin(rows[i].to);

		if (policy_login_reaches_realm(&from, &to) != rows[i].realm ||
		    policy_login_follows(&from, &to) != rows[i].login_follows ||
		    policy_may_follow(&secure, &from, &to, false) != rows[i].follow ||
		    !policy_may_follow(&secure, &from, &to, true))
			fail_msg("row %zu", i);
	}
}

static void retries_end(void **state)
{
	static const struct {
		struct failure f;
		int64_t setting, attempts;
		uint64_t total_ms;
	} rows[] = {
		{{.kind = FAILURE_NAME}, 5, 1, 0},
		{{.kind = FAILURE_CONNECT}, 5, 1, 0},
		{{.kind = FAILURE_UNTRUSTED, .served = true}, 5, 1, 0},
		{{.kind = FAILURE_NAME, .served = true}, 5, 5, 7500},
		{{.kind = FAILURE_CONNECT, .served = true},
		 5,
		 11,
		 LIMIT_REGISTRY_OUTAGE_S * 1000 + 1500},
		{{.kind = FAILURE_CONNECT, .served = true}, 1, 1, 0},
		{{.kind = FAILURE_CONNECT, .served = true}, 20, 20, 67500},
		{{.kind = FAILURE_BROKEN}, 5, 5, 7500},
		{{.kind = FAILURE_SILENT}, 5, 2, 500},
		{STATUS(400, -1), 5, 1, 0},
		{STATUS(501, -1), 5, 1, 0},
		{STATUS(500, -1, .served = true), 5, 5, 7500},
		{STATUS(503, -1), 5, 5, 7500},
		{STATUS(503, -1, .served = true), 5, 11, 31500},
		{STATUS(503, 0, .served = true), 5, 5, 0},
		{STATUS(429, 2), 5, 5, 8000},
		{STATUS(429, LIMIT_REGISTRY_RETRY_AFTER_S), 5, 2, 60000},
		{STATUS(429, LIMIT_REGISTRY_RETRY_AFTER_S + 1), 5, 1, 0},
		{STATUS(503, INT64_MAX, .served = true), 5, 1, 0},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct retry r = {0};
		uint64_t now = 0;

		for (int64_t ms;
		     (ms = policy_retry_ms(&r, &rows[i].f, rows[i].setting, now, 0)) >= 0;)
			now += (uint64_t)ms;
		if (r.failures != rows[i].attempts || now != rows[i].total_ms)
			fail_msg("row %zu: %lld attempts in %llu ms", i, (long long)r.failures,
				 (unsigned long long)now);
	}
}

static void a_response_may_take_longer_than_a_stall(void **state)
{
	assert_int_equal(policy_idle_s(NULL, true), LIMIT_REGISTRY_RESPONSE_S);
	assert_int_equal(policy_idle_s("PUT", true), LIMIT_REGISTRY_COMMIT_S);
	assert_int_equal(policy_idle_s("PUT", false), LIMIT_REGISTRY_STALL_S);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(endpoints_are_listed_in_order),
		TEST(http_follows_only_a_failed_handshake),
		TEST(a_failed_mirror_is_passed_or_demoted),
		TEST(credentials_stay_with_their_origin),
		TEST(https_is_remembered_for_a_while),
		TEST(token_servers_and_redirects),
		TEST(retries_end),
		TEST(a_response_may_take_longer_than_a_stall),
	};

	return RUN_TESTS(tests);
}
