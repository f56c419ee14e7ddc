/*
 * Tests for builder/plan/plan.h: files as people save them, and files that reach the limits.
 */
#include "unit/builder/plan/planning.h"

#include "base/limits/build/language.h"

#define TEN_MB (10u << 20)

static const char plain[] = "# syntax=docker/dockerfile:1\nFROM a\nENV A=1 \\\n B=2\n"
			    "COPY <<E /f\nx\nE\nRUN a \\\n b\nONBUILD RUN c\n";

static void same_plan(const char *text, size_t n)
{
	auto_planning t = {0};
	auto_free char *want = NULL, *got = NULL;

	(void)planned(&t, plain);
	want = json_of(&plan_table, &t.plan);
	assert_ok(plan_bytes(&t, text, n), &t.e);
	got = json_of(&plan_table, &t.plan);
	assert_string_equal(got, want);
}

/* Saves the plain file with another start and line ending, as UTF-8 or as UTF-16. */
static void saved_as(const char *start, const char *newline, size_t zeros_before,
		     size_t zeros_after)
{
	auto_buf text = BUF_INIT(PLAN_JSON_MAX);

	(void)buf_adds(&text, start);
	for (const char *at = plain; *at; at++) {
		const char self[] = {*at, '\0'};

		for (const char *c = *at == '\n' ? newline : self; *c; c++) {
			(void)buf_add(&text, "", zeros_before);
			(void)buf_addc(&text, *c);
			(void)buf_add(&text, "", zeros_after);
		}
	}
	same_plan(text.p, text.len);
}

static void the_way_a_file_is_saved_does_not_matter(void **state)
{
	static const char untidy[] =
		"\n# caf\xe9\n  from a \n\xc2\xa0 env A=1 \\ \t\n  # \\\n B=2\n\n"
		"Copy <<E /f\nx\nE\n\trun a \\\n#\n b\nonbuild run c";
	static const char backtick[] = "# escape=`\nFROM a\nENV A=1 `\n B=2\n"
				       "COPY <<E /f\nx\nE\nRUN a `\n b\nONBUILD RUN c `";
	auto_planning t = {0};

	saved_as("", "\r\n", 0, 0);
	saved_as("\xef\xbb\xbf", "\n", 0, 0);
	saved_as("\xff\xfe", "\r\n", 0, 1);
	saved_as("\xfe\xff", "\n", 1, 0);
	same_plan(untidy, strlen(untidy));
	same_plan(backtick, strlen(backtick));
	assert_int_equal(plan_bytes(&t, "F\0R\0O\0M\0", 8), -EINVAL);
	assert_non_null(strstr(t.e.msg, "save it as UTF-8"));
	assert_int_equal(plan_bytes(&t, "FROM a\rRUN b\r", 13), -EINVAL);
	assert_non_null(strstr(t.e.msg, "the lines end with CR alone"));
}

/* Returns `start` and `n` copies of `text`, with the copy's number for '@' and the last for '^'. */
static char *repeated(const char *start, const char *text, size_t n)
{
	auto_buf all = BUF_INIT((size_t)2 * TEN_MB);

	(void)buf_adds(&all, start);
	for (size_t i = 1; i <= n; i++) {
		for (const char *at = text, *end; *at; at = end + (*end != '\0')) {
			end = at + strcspn(at, "@^");
			(void)buf_add(&all, at, (size_t)(end - at));
			if (*end)
				(void)buf_addf(&all, "%zu", i - (*end == '^'));
		}
	}
	assert_int_equal(buf_status(&all), 0);
	return buf_take(&all);
}

/* Plans such a file. `why` is the expected error, or NULL. */
static void large(const char *start, const char *text, size_t n, const char *why)
{
	auto_free char *all = repeated(start, text, n);
	auto_planning t = {0};

	if (why)
		refused(&t, all, why);
	else
		(void)planned(&t, all);
}

static void files_have_limits(void **state)
{
	large("FROM a\n", "# a comment of thirty-two bytes\n", TEN_MB / 32, NULL);
	large("FROM a\nRUN ", "abcdefg \\\n", LIMIT_DOCKERFILE_LINE / 8, "line 2: the instruction");
	large("FROM a\nRUN <<E\n", "a line of a script, of 32 bytes\n", TEN_MB / 32,
	      "unterminated");
	large("FROM a\n", "USER a\n", LIMIT_DOCKERFILE_INSTRUCTIONS - 1, NULL);
	large("FROM a\n", "USER a\n", LIMIT_DOCKERFILE_INSTRUCTIONS, "instructions; combine");
	large("FROM a\n", "COPY a b c d e f g h i j\n", LIMIT_DOCKERFILE_WORDS / 10,
	      "and arguments");
}

static void long_chains_of_stages_need_no_recursion(void **state)
{
	large("FROM a AS s0\n", "FROM s^ AS s@\n", LIMIT_PLAN_STAGES - 1, NULL);
	large("FROM a AS s0\n", "FROM scratch AS s@\nCOPY --from=s^ / /\n", LIMIT_PLAN_STAGES - 1,
	      NULL);
	large("FROM a AS s0\n", "FROM s^ AS s@\n", LIMIT_PLAN_STAGES, "the file has more than");
	large("FROM a\n", "COPY --from=i@ / /\n", LIMIT_PLAN_STAGES, "stages and images");
}

static void plans_have_limits(void **state)
{
	auto_free char *megabyte = repeated("FROM a\nENV A=0123456789abcdef\n", "ENV A=$A$A\n", 16);
	auto_free char *secrets = repeated("FROM a\n", "ARG KEY_@\n", LIMIT_PLAN_WARNINGS + 1);
	auto_planning t = {0};

	large(megabyte, "RUN a\n", LIMIT_PLAN_BYTES >> 20, "after variable expansion");
	large(megabyte, "ENV A@=$A\n", 3, "configuration of this stage");
	large("FROM a\n", "ADD http://h/@ /\n", LIMIT_PLAN_SOURCES + 1, "contexts and URLs");
	(void)planned(&t, secrets);
	assert_int_equal(t.plan.warnings.n, LIMIT_PLAN_WARNINGS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_way_a_file_is_saved_does_not_matter),
		TEST(files_have_limits),
		TEST(long_chains_of_stages_need_no_recursion),
		TEST(plans_have_limits),
	};

	return RUN_TESTS(tests);
}
