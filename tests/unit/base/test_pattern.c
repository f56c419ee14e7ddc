/*
 * Tests of base/text/pattern.h.
 *
 * Go's regular expression syntax is accepted, as in Docker's daemon. Other engines' extensions are
 * rejected, and no pattern runs for long.
 */
#include "base/text/pattern.h"

#include <string.h>

#include "base/limits/pattern.h"
#include "base/mem.h"
#include "unit/test.h"
#include "unit/timing.h"

static void test_expressions(void **state)
{
	static const struct {
		const char *pattern, *text;
		bool fits;
	} cases[] = {
		{"web", "my-web-1", true},
		{"^web", "my-web-1", false},
		{"^web-[0-9]+$", "web-12", true},
		{"b|c", "xc", true},
		{"^a{2}$", "aa", true},
		{"(?i)WEB", "web", true},
		{"^(?P<name>a.)$", "ab", true},
		{"\\.", "a.b", true},
		{"", "anything", true},
		{"$", "anything", true},
		{"a(", "a(", false},
		{"*", "*", false},
		{"a++", "aa", false},
		{"(a)\\1", "aa", false},
		{"a(?=b)", "ab", false},
		{"(?<!a)b", "b", false},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (pattern_matches(cases[i].pattern, cases[i].text) != cases[i].fits)
			fail_msg("%s in %s", cases[i].pattern, cases[i].text);
}

/* Without limits, each of these patterns takes seconds or gigabytes. */
static void test_nothing_takes_long(void **state)
{
	static const char *const hard[] = {
		"a++++++++++++++++++++++++++++++++++",
		"(a*)*(a*)*(a*)*(a*)*(a*)*b$",
		"(((((a{1,99}){1,99}){1,99}){1,99}){1,99})b",
		"^(a|a|a|a)*(a|a|a|a)*$b",
	};
	char text[256];
	uint64_t begin = thread_cpu_ms();

	(void)state;
	memset(text, 'a', sizeof text - 1);
	text[sizeof text - 1] = 0;
	for (size_t i = 0; i < ARRAY_LEN(hard); i++)
		assert_false(pattern_matches(hard[i], text));
	assert_true(thread_cpu_ms() - begin < 2000);
}

/* Each of these stays below PCRE2's own limit, which applies to one starting position. */
static void test_steps_cover_the_whole_text(void **state)
{
	static const char *const slow[] = {"(a|a){12}[bc]", "a*[bc]", "a{60000}|c"};
	static char text[100000];
	size_t steps = LIMIT_PATTERN_STEPS;

	memset(text, 'a', sizeof text - 1);
	text[sizeof text / 2] = '-';
	assert_true(pattern_matches_within("a$", text, &steps));
	assert_in_range(steps, 1, LIMIT_PATTERN_STEPS - 1);
	for (size_t i = 0; i < ARRAY_LEN(slow); i++) {
		steps = LIMIT_PATTERN_STEPS;
		assert_false(pattern_matches_within(slow[i], text, &steps));
		assert_int_equal(steps, 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_expressions),
		TEST(test_nothing_takes_long),
		TEST(test_steps_cover_the_whole_text),
	};

	return RUN_TESTS(tests);
}
