/*
 * Tests for builder/dockerfile/words.h: quotes, escapes and all forms of variable references.
 */
#include "unit/test.h"

#include "base/limits/build/language.h"
#include "builder/dockerfile/words.h"

#define BUDGET (1u << 20)

static int expand(const char *text, enum words_mode mode, char escape, char **ret, struct err *e)
{
	static const char *const env[] = {"A=1", "E=", "P=/usr/lib/a.tar.gz", "U=\xc3\xa4\xc3\xb6x",
					  "S=a*b"};
	struct strs list = {0};
	struct words_vars vars;
	struct lexer lexer = {.escape = escape, .vars = &vars, .budget = BUDGET};
	int rc;

	words_vars_init(&vars, &list);
	for (size_t i = 0; i < ARRAY_LEN(env); i++)
		words_vars_set(&vars, env[i]);
	rc = words_expand(&lexer, text, mode, ret, e);
	words_vars_done(&vars);
	strs_done(&list);
	return rc;
}

static void gives_in(enum words_mode mode, char escape, const char *text, const char *want)
{
	auto_free char *got = NULL;
	struct err e = ERR_INIT;

	assert_ok(expand(text, mode, escape, &got, &e), &e);
	assert_string_equal(got, want);
}

static void gives(const char *text, const char *want)
{
	gives_in(WORDS_ARGUMENT, '\\', text, want);
}

static void fails(const char *text, int code, const char *why)
{
	auto_free char *got = NULL;
	struct err e = ERR_INIT;

	assert_int_equal(expand(text, WORDS_ARGUMENT, '\\', &got, &e), code);
	if (!strstr(e.msg, why))
		fail_msg("%.100s: %s", text, e.msg);
}

static void quotes_and_escapes(void **state)
{
	gives("a'$A \\'\"$A \\$A \\n \\\" '\"\\ \\$A$", "a$A \\1 $A \\n \" ' $A$");
	gives("$A$N${A}x$1a$$ $/", "11xa $/");
	gives_in(WORDS_ARGUMENT, '`', "c:\\$A`$A\"`\"\"", "c:\\1$A\"");
	fails("'a", -EINVAL, "single-quote");
	fails("\"a\\\"", -EINVAL, "double-quote");
}

static void defaults_and_alternatives(void **state)
{
	gives("${A:-d} ${E:-d} ${N:-d} ${A-d} ${E-d} ${N-d}", "1 d d 1  d");
	gives("${A:+d} ${E:+d} ${N:+d} ${A+d} ${E+d} ${N+d}", "d   d d ");
	gives("${N:-${E:-\"a }\"$A}}", "a }1");
	gives("${A:?}${E?}", "1");
	fails("${N?}", -EINVAL, "N: is not allowed to be unset");
	fails("${E:?}", -EINVAL, "E: is not allowed to be empty");
	fails("${N:?set it to $A}", -EINVAL, "N: set it to 1");
}

static void prefixes_and_suffixes(void **state)
{
	gives("${P#*/} ${P##*/} ${P%.*} ${P%%.*}",
	      "usr/lib/a.tar.gz a.tar.gz /usr/lib/a.tar /usr/lib/a");
	gives("${P#x} ${P#} ${P#*} ${P##*}|${N#a}", "/usr/lib/a.tar.gz /usr/lib/a.tar.gz "
						    "/usr/lib/a.tar.gz |");
	gives("${U#?} ${U%??} ${S#a\\*} ${S%\\*?} ${A#$A}", "\xc3\xb6x \xc3\xa4 b a ");
}

static void replacements(void **state)
{
	gives("${P/a/X} ${P//a/X} ${P//\\//_}",
	      "/usr/lib/X.tar.gz /usr/lib/X.tXr.gz _usr_lib_a.tar.gz");
	gives("${P/l*a/} ${U//?/$A} ${A/x/y} ${E/*/y} ${E/x/y}${A///y}", "/usr/r.gz 111 1 y 1");
}

static void malformed_references(void **state)
{
	fails("${", -EINVAL, "invalid variable reference");
	fails("${}", -EINVAL, "invalid variable reference");
	fails("${A:", -EINVAL, "invalid variable reference");
	fails("${A:-b", -EINVAL, "missing '}'");
	fails("${A/b}", -EINVAL, "missing '/'");
	fails("${A:1:2}", -EINVAL, "unsupported modifier");
	fails("${A:#b}", -EINVAL, "unsupported modifier");
	fails("${A^^}", -EINVAL, "unsupported modifier");
}

static void heredocs_and_names_keep_their_quotes(void **state)
{
	gives_in(WORDS_HEREDOC, '`', "it's \"$A\" \\$A `$N`\n", "it's \"1\" $A ``\n");
	gives_in(WORDS_DISPLAY, '\\', "echo \"$A $N\" '$A' ${N:-d}", "echo \"1 $N\" '$A' ${N:-d}");
}

static char *nested(const char *open, const char *close, size_t depth)
{
	auto_buf text = BUF_INIT(BUDGET);

	for (size_t i = 0; i < 2 * depth; i++)
		assert_int_equal(buf_adds(&text, i < depth ? open : close), 0);
	return buf_take(&text);
}

static void nesting_and_growth_are_limited(void **state)
{
	auto_free char *deepest = nested("${N:-", "}", LIMIT_DOCKERFILE_NESTING);
	auto_free char *too_deep = nested("${N:-", "}", LIMIT_DOCKERFILE_NESTING + 1);
	auto_free char *growing = nested("${P//?/x", "}", 20);

	gives(deepest, "");
	fails(too_deep, -EMSGSIZE, "nested");
	fails(growing, -EMSGSIZE, "after variable expansion");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(quotes_and_escapes),
		TEST(defaults_and_alternatives),
		TEST(prefixes_and_suffixes),
		TEST(replacements),
		TEST(malformed_references),
		TEST(heredocs_and_names_keep_their_quotes),
		TEST(nesting_and_growth_are_limited),
	};

	return RUN_TESTS(tests);
}
