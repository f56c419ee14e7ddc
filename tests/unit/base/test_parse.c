/*
 * Tests of base/parse.h: booleans, sizes and port ranges.
 */
#include "unit/test.h"

#include <errno.h>

#include "base/mem.h"
#include "base/parse.h"

#define BAD (-1)

static void booleans_are_those_of_go(void **state)
{
	static const char *const yes[] = {"1", "t", "T", "true", "True", "TRUE"};
	static const char *const no[] = {"0", "f", "F", "false", "False", "FALSE"};
	static const char *const bad[] = {"", "yes", "tRUE", " true", "2", "true "};
	bool v;

	for (size_t i = 0; i < ARRAY_LEN(yes); i++) {
		assert_int_equal(bool_parse(no[i], &v), 0);
		assert_false(v);
		assert_int_equal(bool_parse(yes[i], &v), 0);
		assert_int_equal(bool_parse(bad[i], &v), -EINVAL);
		assert_true(v);
	}
}

static void size_is(const char *text, enum size_syntax syntax, int64_t want)
{
	int64_t v = BAD;
	int rc = size_parse(text, syntax, &v);

	if (v != want || rc != (want == BAD ? -EINVAL : 0))
		fail_msg("\"%s\" in syntax %d: %d, %lld", text, syntax, rc, (long long)v);
}

static void sizes_in_both_syntaxes(void **state)
{
	static const struct {
		const char *text;
		int64_t integer, decimal;
	} cases[] = {
		{"0", 0, 0},
		{"100b", 100, 100},
		{"64KB", 64 << 10, 64 << 10},
		{"10m", 10 << 20, 10 << 20},
		{"2T", 2LL << 40, 2LL << 40},
		{"1p", BAD, 1LL << 50},
		{"1.5GiB", BAD, 3LL << 29},
		{"1 k", BAD, 1024},
		{"1kib", BAD, 1024},
		{"512Mi", BAD, 512 << 20},
		{"+1", 1, BAD},
		{"9223372036854775807", INT64_MAX, BAD},
	};
	static const char *const bad[] = {
		"",     "x",   "k",      "1x",       "-1",
		"0x10", "inf", "nan",    "1kk",      "1bb",
		"1kii", "1ib", "1.5.gb", "8388608t", "9223372036854775808",
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		size_is(cases[i].text, SIZE_INTEGER, cases[i].integer);
		size_is(cases[i].text, SIZE_DECIMAL, cases[i].decimal);
	}
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		size_is(bad[i], SIZE_INTEGER, BAD);
		size_is(bad[i], SIZE_DECIMAL, BAD);
	}
}

static void port_ranges(void **state)
{
	static const char *const bad[] = {"",    "-",     "80-",     "-80",       "82-80",
					  " 80", "+80",   "80-+82",  "80-81-82",  "80/tcp",
					  "x",   "65536", "1-65536", "4294967376"};
	uint16_t first, last;
	const char *end;

	assert_int_equal(port_range_parse("0-65535", NULL, &first, &last), 0);
	assert_int_equal(first, 0);
	assert_int_equal(last, 65535);
	assert_int_equal(port_range_parse("80/udp", &end, &first, &last), 0);
	assert_string_equal(end, "/udp");
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(port_range_parse(bad[i], NULL, &first, &last), -EINVAL);
	assert_int_equal(first, 80);
	assert_int_equal(last, 80);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(booleans_are_those_of_go),
		TEST(sizes_in_both_syntaxes),
		TEST(port_ranges),
	};

	return RUN_TESTS(tests);
}
