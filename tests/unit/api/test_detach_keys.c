/*
 * Tests of detach keys: parsing their names, and detecting them in terminal input.
 */
#include "unit/test.h"

#include <errno.h>
#include <string.h>

#include "api/container/detach_keys.h"
#include "base/limits/engine.h"
#include "base/mem.h"

static void names(void **state)
{
	static const struct {
		const char *text, *codes;
	} good[] = {{NULL, "\x10\x11"},
		    {"", "\x10\x11"},
		    {"ctrl-a,d", "\001d"},
		    {"ctrl-\\,ctrl-]", "\x1c\x1d"},
		    {"DEL,x,ctrl-_", "\x7fx\x1f"},
		    {"a", "a"}};
	static const char *const bad[] = {",",      "a,",     "ctrl-", "ctrl-1",
					  "ctrl-A", "Ctrl-a", "esc",   "a b"};
	struct detach_keys k;
	struct err e = ERR_INIT;
	char many[2 * LIMIT_DETACH_KEYS + 2];

	for (size_t i = 0; i < ARRAY_LEN(good); i++) {
		assert_ok(detach_keys_read(good[i].text, &k, &e), &e);
		assert_int_equal(k.n, strlen(good[i].codes));
		assert_memory_equal(k.keys, good[i].codes, k.n);
	}
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(detach_keys_read(bad[i], &k, &e), -EINVAL);
	for (size_t i = 0; i < sizeof many; i++)
		many[i] = i % 2 ? ',' : 'x';
	many[2 * LIMIT_DETACH_KEYS - 1] = '\0';
	assert_ok(detach_keys_read(many, &k, &e), &e);
	many[2 * LIMIT_DETACH_KEYS - 1] = ',';
	many[2 * LIMIT_DETACH_KEYS + 1] = '\0';
	assert_int_equal(detach_keys_read(many, &k, &e), -EINVAL);
}

/* Feeds the input byte by byte and in one piece. Checks what passes through and if it detaches. */
static void typed(void **state)
{
	static const struct {
		const char *keys, *in, *out;
		bool leaves;
	} all[] = {
		{NULL, "ls\n", "ls\n", false},        {NULL, "ls\x10\x11rest", "ls", true},
		{NULL, "\x10\x10\x11", "\x10", true}, {NULL, "\x10x\x11", "\x10x\x11", false},
		{"a,a,b", "aaab", "a", true},         {"x", "abx", "ab", true},
		{"a,b,a,c", "ababac", "ab", true},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		for (int piece = 0; piece < 2; piece++) {
			auto_buf out = BUF_INIT(100);
			size_t n = strlen(all[i].in);
			struct detach_keys k;
			bool left = false;

			assert_int_equal(detach_keys_read(all[i].keys, &k, NULL), 0);
			if (piece)
				left = detach_keys_typed(&k, all[i].in, n, &out);
			for (size_t at = 0; !piece && !left && at < n; at++)
				left = detach_keys_typed(&k, all[i].in + at, 1, &out);
			assert_int_equal(left, all[i].leaves);
			assert_string_equal(buf_text(&out), all[i].out);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(names), TEST(typed)};

	return RUN_TESTS(tests);
}
