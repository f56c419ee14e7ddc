/*
 * Tests of base/path/path_pattern.h.
 */
#include "base/path/path_pattern.h"

#include "base/buf.h"
#include "base/limits/path_pattern.h"
#include "unit/test.h"

#define auto_strs_list CLEANUP(strs_done) struct strs

static struct path_patterns *compiled(const char *file)
{
	auto_strs_list list = {0};
	struct path_patterns *p = NULL;
	struct err e = ERR_INIT;

	assert_ok(ignore_file_parse("f", file, strlen(file), &list, &e), &e);
	assert_ok(path_patterns_new(&list, &p, &e), &e);
	return p;
}

static void test_normalize(void **state)
{
	static const char *const cases[][2] = {
		{"", "."},
		{"/", "/"},
		{"a//b/./", "a/b"},
		{"a/..", "."},
		{"/../a", "/a"},
		{"../a/..", ".."},
		{"a/../../b", "../b"},
		{"/a/b/../..", "/"},
		{"..a/.b", "..a/.b"},
		{"../../a/../b", "../../b"},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_free char *clean = path_normalize(cases[i][0]);

		assert_string_equal(clean, cases[i][1]);
	}
}

static void test_names(void **state)
{
	(void)state;
	assert_true(path_has_wildcards("a[b]") && !path_has_wildcards("a\\*\\"));
	assert_true(path_name_matches("*", ".hidden") && path_name_matches("a**c", "abc"));
	assert_true(path_name_matches("?", "é") && path_name_matches("?", "\xff"));
	assert_true(path_name_matches("[à-ü]x", "éx") && path_name_matches("[[]a\\*", "[a*"));
	assert_true(path_name_matches("[^a]", "b") && !path_name_matches("[!a]", "b"));
	assert_false(path_name_matches("[a", "a") || path_name_matches("[]", "]"));
	assert_false(path_name_matches("a\\", "a\\") || path_name_matches("a?", "a"));
}

static void test_lists(void **state)
{
	static const struct {
		const char *file, *path;
		bool matches, varies;
	} cases[] = {
		{"a", "a", true, false},
		{"a", "a/b/c", true, false},
		{"a", "ab", false, false},
		{"a", "b/a", false, false},
		{"/a/", "a", true, false},
		{"a/b", "a", false, true},
		{"*.md", "d/x.md", false, false},
		{"*/*.md", "d/x.md", true, false},
		{"**/x", "x", true, false},
		{"**/x", "a/b/x/c", true, false},
		{"**/x", "a/bx", false, true},
		{"**.c", "a/b.c", true, false},
		{"a/**", "a", false, true},
		{"a/**", "a/b/c", true, false},
		{"a/**/b", "a/b", true, false},
		{"a/**/b", "a/x/y/b", true, false},
		{"a/**/b", "a/xb", false, true},
		{"*\n!a/b", "a", true, true},
		{"*\n!a/b", "a/b/c", false, false},
		{"*\n!a/b", "c", true, false},
		{"*\n! ./a\na/s*", "a", false, true},
		{"!a/b\na", "a/b", true, false},
		{"a\n!**/keep", "a/b", true, true},
		{"**", "", false, true},
		{".", "a", false, false},
		{"#a\n #b", "#a", false, false},
		{"#a\n #b", "#b", true, false},
		{"a+(b)$", "a+(b)$", true, false},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_path_patterns *p = compiled(cases[i].file);

		if (path_patterns_match(p, cases[i].path) != cases[i].matches ||
		    path_patterns_vary_below(p, cases[i].path) != cases[i].varies)
			fail_msg("%s with %s", cases[i].file, cases[i].path);
	}
}

static void test_files_as_editors_save_them(void **state)
{
#define TEXT(s)                  \
	{                        \
		s, sizeof(s) - 1 \
	}
	static const struct {
		const char *p;
		size_t n;
	} files[] = {
		TEXT("x\r\n!y\r\n"),
		TEXT("\xef\xbb\xbf# comment\nx\n\n!y"),
		TEXT("# caf\xe9\n\tx\xc2\xa0\n!y \n"),
		TEXT("\xff\xfex\0\r\0\n\0!\0y\0"),
		TEXT("\xfe\xff\0x\0\n\0!\0y"),
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		auto_strs_list list = {0};
		struct err e = ERR_INIT;

		assert_ok(ignore_file_parse("f", files[i].p, files[i].n, &list, &e), &e);
		assert_int_equal(list.n, 2);
		assert_string_equal(list.v[0], "x");
		assert_string_equal(list.v[1], "!y");
	}
	/* Docker would take it for one pattern, and send the files that it should exclude. */
	assert_int_equal(ignore_file_parse("f", "x\ry\r", 4, &(struct strs){0}, NULL), -EINVAL);
}

static void test_errors_name_the_line(void **state)
{
	auto_strs_list list = {0};
	struct err e = ERR_INIT;

	(void)state;
	assert_int_equal(ignore_file_parse("f", "a\n[b", 4, &list, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "f:2: syntax error in pattern \"[b\""));
	assert_int_equal(ignore_file_parse("f", "!", 1, &list, &e), -EINVAL);
	assert_int_equal(ignore_file_parse("f", "a\0b\0", 4, &list, &e), -EINVAL);
}

static void test_limits(void **state)
{
	auto_free char *text = xcalloc(LIMIT_PATH_PATTERNS + 2, 1);
	auto_strs_list list = {0};
	struct path_patterns *none = NULL;

	(void)state;
	memset(text, 'a', LIMIT_PATH_PATTERNS + 1);
	assert_int_equal(ignore_file_parse("f", text, LIMIT_PATH_PATTERNS + 1, &list, NULL),
			 -EMSGSIZE);
	assert_int_equal(ignore_file_parse("f", text, LIMIT_PATH_PATTERN + 1, &list, NULL),
			 -EMSGSIZE);

	/* Backtracking would never finish this. */
	text[LIMIT_PATH_PATTERN] = '\0';
	auto_free char *path = xstrdup(text);
	for (size_t i = 0; i < LIMIT_PATH_PATTERN; i += 2)
		text[i] = '*';
	text[LIMIT_PATH_PATTERN - 1] = 'b';
	assert_false(path_name_matches(text, path));

	memset(text, ' ', LIMIT_PATH_PATTERNS);
	strs_add(&list, text);
	assert_int_equal(path_patterns_new(&list, &none, NULL), -EMSGSIZE);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(test_normalize),
		TEST(test_names),
		TEST(test_lists),
		TEST(test_files_as_editors_save_them),
		TEST(test_errors_name_the_line),
		TEST(test_limits),
	};

	return RUN_TESTS(tests);
}
