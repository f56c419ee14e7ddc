/*
 * Tests of base/template/template.h: Swarm's dialect, and the limits of both entry points.
 */
#include "unit/test.h"

#include "base/crypt/secret_memory.h"
#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"

/* Expands ".A" and every label to its own name. */
static json_t *field(const void *arg, const char *name)
{
	if (strcmp(name, ".A") != 0 && !strstr(name, TEMPLATE_SERVICE_LABELS "."))
		return NULL;
	return json_sprintf("<%s>", strrchr(name, 's') ? strrchr(name, 's') + 2 : name);
}

static int call_echo(const void *arg, const char *argument, const char *shown, json_t **ret,
		     struct err *e)
{
	assert_true(secret_owns(argument));
	*ret = json_string(argument);
	return 0;
}

static const struct template_function functions[] = {{"echo", call_echo}, {0}};
static size_t steps;
static const struct template_scope scope = {
	.field = field, .functions = functions, .steps = &steps, .secret = true};

static int expand(const char *text, struct buf *ret, struct err *e)
{
	buf_reset(ret);
	steps = LIMIT_PLACEHOLDER_STEPS;
	return template_expand(text, strlen(text), &scope, ret, e);
}

static void actions_are_replaced(void **state)
{
	static const char *const cases[][2] = {
		{"", ""},
		{"a\\n\\t }} { {", "a\\n\\t }} { {"},
		{"a{{  .A }}b{{$.A}}}", "a<.A>b<.A>}"},
		{"{{.Service.Labels.com.example/a b:c}}", "<com.example/a b:c>"},
		{"{{.Service.Labels.a -}} {{.Service.Labels.b|len}}", "<a>3"},
		{"{{ index .Service.Labels \"a.b \" }}", "<a.b >"},
		{"{{echo   \"{{.A}}\"}}{{echo \"\"}}", "{{.A}}"},
		{"{{join `-` .A `b` | urlquery | echo}}", "%3C.A%3E-b"},
		{"{{\"\\x41\\101\\u00e9\\xff\"}}", "AA\xc3\xa9\xff"},
		{"{{printf `%03s|%-3d|%03d|%x|%q` `1` 2 -3 `a` \"\\n\"}}",
		 "001|2  |-03|61|\"\\n\""},
		{"{{define `d`}}[{{.}}{{$}}]{{end}}{{range 2}}{{template `d` .}}{{end}}",
		 "[00][11]"},
		{"{{with ``}}{{else}}{{.A}}{{end}} {{- /* c */ -}} !", "<.A>!"},
	};
	static const char binary[] = "\0\377\0{{- .A}}\0", want[] = "\0\377\0<.A>\0";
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

static void errors_do_not_quote_a_secret_text(void **state)
{
	static const char *const cases[][2] = {
		{"\n{{.A \"hunter2", "unterminated string in line 2"},
		{"{{}}hunter2", "missing command"},
		{"{{.a}}", "field \".a\" is not known"},
		{"{{.A | upper}}hunter2", "unknown function \"upper\""},
		{"{{.A hunter2}}", "unknown function"},
		{"{{$hunter2}}", "undefined variable"},
		{"{{printf `%d` `hunter2`}}", "does not match"},
		{"{{index .A `hunter2`}}", "index takes"},
		{"{{echo}}", "takes one argument"},
		{"{{echo `hunter2` `b`}}", "takes one argument"},
		{"{{print - }}", "malformed number"},
		{"{{$x := 1}}{{block `b` 1}}{{$x}}{{end}}", "undefined variable"},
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
	static const char *const cases[][2] = {
		{"{{range 999999999}}{{end}}", "steps"},
		{"{{$x := `a`}}{{range 16}}{{$x = print $x $x}}{{end}}{{range 999}}{{$y := eq $x "
		 "$x}}{{end}}",
		 "steps"},
		{"{{$x := `a`}}{{range 99}}{{$x = print $x $x}}{{end}}", "too large"},
		{"{{range 999}}{{printf `%999s` ``}}{{end}}", "too large"},
		{"{{block `b` 1}}{{template `b`}}{{end}}", "too deep"},
	};
	auto_buf b = BUF_INIT(100000);
	auto_buf text = BUF_INIT(1u << 20);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_true(expand(cases[i][0], &b, &e) < 0);
		assert_non_null(strstr(e.msg, cases[i][1]));
	}
	for (size_t i = 0; i <= LIMIT_TEMPLATE_OPERANDS / 200; i++)
		for (size_t k = 0; k < 200; k++)
			buf_adds(&text, k == 0 ? "{{or" : k < 199 ? " true" : " true}}");
	assert_int_equal(expand(buf_text(&text), &b, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "too many operands"));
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
	assert_ok(template_execute("{{pad \"a\" -2000000000 -1}}", v, &options, &b, &e), &e);
	assert_string_equal(buf_text(&b), "a");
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
		TEST(actions_are_replaced),
		TEST(errors_do_not_quote_a_secret_text),
		TEST(expansion_is_limited),
		TEST(execution_is_limited),
	};

	return RUN_TESTS(tests);
}
