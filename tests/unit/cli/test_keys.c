/*
 * Tests of cli/container/keys.h: parsing detach keys and detecting them in terminal input.
 */
#include "unit/test.h"

#include <errno.h>

#include "cli/container/keys.h"

static void they_are_found_in_what_is_typed(void **state)
{
	static const struct {
		const char *keys, *typed, *passed;
		bool found;
	} cases[] = {
		{NULL,
		 "ab\x10\x11"
		 "c",
		 "ab", true},
		{"", "\x10x\x10\x10\x11", "\x10x\x10", true},
		{"ctrl-p,ctrl-q", "\x10\x10", "\x10", false},
		{"a", "bca", "bc", true},
		{"ctrl-[,DEL", "\x1b\x7f", "", true},
		{"ctrl-a,A",
		 "\x01"
		 "a",
		 "\x01"
		 "a",
		 false},
	};

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		auto_buf passed = BUF_INIT(64);
		struct err e = ERR_INIT;
		struct keys k;
		bool found = false;

		assert_ok(keys_parse(cases[i].keys, &k, &e), &e);
		for (const char *p = cases[i].typed; *p && !found; p++) /* byte by byte */
			found = keys_take(&k, p, 1, &passed);
		assert_int_equal(found, cases[i].found);
		assert_string_equal(buf_text(&passed), cases[i].passed);
		keys_done(&k);
	}
}

static void what_is_no_key_is_refused(void **state)
{
	static const char *const wrong[] = {"ctrl-", "ctrl-1", "ctrl-ab", "ab", "a,,b", "ctrl-p,"};

	(void)state;
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		struct err e = ERR_INIT;
		struct keys k;

		assert_int_equal(keys_parse(wrong[i], &k, &e), -EINVAL);
		assert_non_null(strstr(e.msg, wrong[i]));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(they_are_found_in_what_is_typed),
					   TEST(what_is_no_key_is_refused)};

	return RUN_TESTS(tests);
}
