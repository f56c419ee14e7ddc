/*
 * Tests for runtime/registry: challenges, links, error texts, credentials and the token cache.
 */
#include "unit/test.h"

#include "base/limits/image.h"
#include "base/mem.h"
#include "runtime/registry/http/challenge.h"
#include "runtime/registry/http/refusal.h"
#include "runtime/registry/registry.h"
#include "runtime/registry/token.h"

static void challenges_are_read_as_registries_write_them(void **state)
{
	static const struct {
		const char *text, *realm, *service, *scope;
		bool found, bearer;
	} rows[] = {
		{"Bearer "
		 "realm=\"https://a.example/"
		 "token\",service=\"r.example\",scope=\"repository:x:pull\"",
		 "https://a.example/token", "r.example", "repository:x:pull", true, true},
		{"bearer  Realm = \"x\"", NULL, NULL, NULL, false, false},
		{"BEARER realm=https://t/, service=\"a \\\"b\\\", c\"", "https://t/", "a \"b\", c",
		 NULL, true, true},
		{"Basic realm=\"Registry\"", "Registry", NULL, NULL, true, false},
		{"Basic realm=\"x\", Bearer realm=\"https://t\"", "https://t", NULL, NULL, true,
		 true},
		{"Bearer realm=\"https://t\", Basic realm=\"x\"", "https://t", NULL, NULL, true,
		 true},
		{"Negotiate abc==", NULL, NULL, NULL, false, false},
		{"Bearer service=\"no realm\"", NULL, NULL, NULL, false, false},
		{"Bearer realm=\"never ends", NULL, NULL, NULL, false, false},
		{",,,", NULL, NULL, NULL, false, false},
		{"", NULL, NULL, NULL, false, false},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct challenge c = {0};

		if (challenge_read(rows[i].text, &c) != rows[i].found)
			fail_msg("%s", rows[i].text);
		assert_int_equal(c.bearer, rows[i].bearer);
		assert_string_equal(str_or_empty(c.realm), str_or_empty(rows[i].realm));
		assert_string_equal(str_or_empty(c.service), str_or_empty(rows[i].service));
		assert_string_equal(str_or_empty(c.scope), str_or_empty(rows[i].scope));
		challenge_done(&c);
	}
}

static void the_next_page_is_found(void **state)
{
	static const char *const rows[][2] = {
		{"</b?n=1,2>; rel=\"next\"", "/b?n=1,2"},
		{"</a>; rel=prev, </b>; REL=next", "/b"},
		{"</a>; rel=\"prev\"", ""},
		{"</a", ""},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *link = link_next(rows[i][0]);

		assert_string_equal(str_or_empty(link), rows[i][1]);
	}
}

static void error_texts_are_extracted(void **state)
{
	static const char *const rows[][3] = {
		{"{\"errors\":[{\"code\":\"A\",\"message\":\"a\",\"detail\":\"b\"},{\"code\":\"C\"}"
		 "]}",
		 "A", "a: b: C"},
		{"{\"errors\":[{\"code\":404,\"message\":\"a\",\"detail\":{}}]}", "", "a"},
		{"{\"error\":\"denied\",\"error_description\":\"expired\"}", "", "denied: expired"},
		{"<Error><Message>too late</Message></Error>", "", "too late"},
		{"<html><TITLE>Blocked</TITLE>", "", "Blocked"},
		{"<html>", "", ""},
		{" a\r\n\033[2J\xc2\x9b\xff \xc3\xa9\n", "", "a [2J \xc3\xa9"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct refusal r;

		refusal_read(rows[i][0], strlen(rows[i][0]), &r);
		assert_string_equal(r.code, rows[i][1]);
		assert_string_equal(r.text, rows[i][2]);
	}
}

static void logins_come_in_either_alphabet(void **state)
{
	/* {"username":"joe","password":"p?~w>"} */
	static const char *const good[] = {
		"eyJ1c2VybmFtZSI6ImpvZSIsInBhc3N3b3JkIjoicD9-dz4ifQ==",
		"eyJ1c2VybmFtZSI6ImpvZSIsInBhc3N3b3JkIjoicD9-dz4ifQ",
		"eyJ1c2VybmFtZSI6ImpvZSIsInBhc3N3b3JkIjoicD9+dz4ifQ==",
	};
	struct registry_login login;
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(good); i++) {
		assert_ok(registry_login_read(good[i], &login, &e), &e);
		assert_string_equal(login.username, "joe");
		assert_string_equal(login.password, "p?~w>");
		registry_login_done(&login);
		assert_null(login.password);
	}
	assert_int_equal(registry_login_read(NULL, &login, &e), 0);
	assert_null(login.username);
	assert_int_equal(registry_login_read("", &login, &e), 0);
	assert_int_equal(registry_login_read("e30=", &login, &e), 0); /* {} */
	assert_null(login.username);
	assert_int_equal(registry_login_read("%%%%", &login, &e), -EINVAL);
	assert_int_equal(registry_login_read("abcd", &login, &e), -EINVAL);
}

static void tokens_are_kept_within_a_bound(void **state)
{
	struct tokens *t = tokens_new();
	char key[16], *token;
	unsigned known = 0;

	for (unsigned i = 0; i < LIMIT_TOKENS + 50; i++) {
		snprintf(key, sizeof key, "%u", i);
		tokens_put(t, key, "Bearer x", 3600);
	}
	for (unsigned i = 0; i < LIMIT_TOKENS + 50; i++) {
		snprintf(key, sizeof key, "%u", i);
		token = tokens_get(t, key);
		known += token != NULL;
		token_free(token);
	}
	assert_int_equal(known, LIMIT_TOKENS);
	tokens_drop(t, key);
	assert_null(tokens_get(t, key));
	tokens_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(challenges_are_read_as_registries_write_them),
		TEST(the_next_page_is_found),
		TEST(error_texts_are_extracted),
		TEST(logins_come_in_either_alphabet),
		TEST(tokens_are_kept_within_a_bound),
	};

	return RUN_TESTS(tests);
}
