/*
 * Tests of base/template/template.h: the placeholder syntax, and the limits of both entry points.
 */
#include "unit/test.h"

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"

/* Expands ".A" and every key of ".M" to its own name. */
static int field(const void *arg, const char *name, struct buf *ret)
{
	if (strcmp(name, ".A") != 0 && strncmp(name, ".M.", 3) != 0)
		return -EINVAL;
	return buf_addf(ret, "<%s>", name);
}

static int call_echo(const void *arg, const char *argument, struct buf *ret, struct err *e)
{
	return buf_adds(ret, argument);
}

static int call_slow(const void *arg, const char *argument, struct buf *ret, struct err *e)
{
	return LIMIT_PLACEHOLDER_STEPS / 2 - 1;
}

static const struct template_function functions[] = {{"echo", call_echo}, {"slow", call_slow}, {0}};
static const struct template_scope scope = {
	.field = field, .map = ".M", .functions = functions, .names = ".A or .M"};

static int expand(const char *text, struct buf *ret, struct err *e)
{
	buf_reset(ret);
	return template_expand(text, strlen(text), &scope, ret, e);
}

static void placeholders_are_replaced(void **state)
{
	static const char *const cases[][2] = {
		{"", ""},
		{"a\\n\\t }} { {", "a\\n\\t }} { {"},
		{"a{{  .A }}b{{.A}}}", "a<.A>b<.A>}"},
		{"{{.M.com.example/a b:c}}", "<.M.com.example/a b:c>"},
		{"{{ index .M \"a.b \" }}", "<.M.a.b >"},
		{"{{echo   \"{{.A\"}}{{echo \"\"}}", "{{.A"},
	};
	static const char binary[] = "\0\377{{.A}}\0", want[] = "\0\377<.A>\0";
	auto_buf b = BUF_INIT(100);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_ok(expand(cases[i][0], &b, &e), &e);
		assert_string_equal(buf_text(&b), cases[i][1]);
	}
	buf_reset(&b);
	assert_ok(template_expand(binary, sizeof binary - 1, &scope, &b, &e), &e);
	assert_int_equal(b.len, sizeof want - 1);
	assert_memory_equal(b.p, want, b.len);
}

static void other_actions_fail_without_being_quoted(void **state)
{
	static const char *const cases[][2] = {
		{"{{.A hunter2", "\"{{\" without \"}}\""},
		{"{{}}", "function \"\" is not known: use .A or .M"},
		{"{{.a}}", "field \".a\" is not known"},
		{"{{.B hunter2}}", "field \".B\" is not known"},
		{"{{.A | upper}}", "is not known"},
		{"{{- .A}}", "is not known"},
		{"{{/* hunter2 */}}", "is not known"},
		{"{{if .A}}hunter2{{end}}", "function \"if\" is not known"},
		{"{{printf \"hunter2\"}}", "function \"printf\" is not known"},
		{"{{index .A \"hunter2\"}}", "function \"index\" is not known"},
		{"{{echo}}", "takes one argument"},
		{"{{echo hunter2}}", "takes one argument"},
		{"{{echo \"hunter2}}", "takes one argument"},
		{"{{echo \"hunter2\\n\"}}", "takes one argument"},
		{"{{echo \"hunter2\" \"b\"}}", "takes one argument"},
	};
	auto_buf b = BUF_INIT(100);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(expand(cases[i][0], &b, &e), -EINVAL);
		assert_non_null(strstr(e.msg, cases[i][1]));
		assert_null(strstr(e.msg, "hunter2"));
	}
}

static void expansion_is_limited(void **state)
{
	auto_buf b = BUF_INIT(4);
	struct err e = ERR_INIT;

	assert_ok(expand("{{.A}}", &b, &e), &e);
	assert_int_equal(expand("x{{.A}}", &b, &e), -EMSGSIZE);
	assert_ok(expand("{{slow \"\"}}{{slow \"\"}}", &b, &e), &e);
	assert_int_equal(expand("{{slow \"\"}}{{slow \"\"}}x", &b, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "steps"));
	assert_int_equal(template_expand_steps("a{{.A}}b{{.A}}c"), 5);
}

static void execution_is_limited(void **state)
{
	static const struct template_options options = {0};
	auto_free char *half = xcalloc(1, LIMIT_TEMPLATE_VALUE / 2 + 2);
	json_t *v = json_array();
	auto_buf b = BUF_INIT(100);
	struct err e = ERR_INIT;

	for (size_t i = 0; i * i <= LIMIT_TEMPLATE_STEPS; i++)
		json_array_append_new(v, json_true());
	assert_ok(template_execute("{{range $}}{{end}}", v, &options, &b, &e), &e);
	assert_int_equal(
		template_execute("{{range $}}{{range $}}{{end}}{{end}}", v, &options, &b, &e),
		-EINVAL);
	assert_non_null(strstr(e.msg, "steps"));
	assert_int_equal(template_execute("{{range $}}x{{end}}", v, &options, &b, &e), -EMSGSIZE);
	json_decref(v);

	buf_reset(&b);
	v = json_string(memset(half, 'x', LIMIT_TEMPLATE_VALUE / 2 + 1));
	assert_int_equal(template_execute("{{len (print . .)}}", v, &options, &b, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "too large"));
	json_decref(v);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(placeholders_are_replaced),
		TEST(other_actions_fail_without_being_quoted),
		TEST(expansion_is_limited),
		TEST(execution_is_limited),
	};

	return RUN_TESTS(tests);
}
