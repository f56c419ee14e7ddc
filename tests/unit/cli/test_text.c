/*
 * Tests of the CLI's formatting: durations, sizes, truncation, escaping, templates and ports.
 */
#include "cli/container/ports.h"
#include "cli/format/template.h"
#include "cli/text.h"

#include "base/clock.h"
#include "base/limits/template.h"
#include "base/text/typo.h"
#include "unit/test.h"

static void lengths_of_time(void **state)
{
	char text[TEXT_SHORT];

	(void)state;
	duration_format(0, text);
	assert_string_equal(text, "0s");
	duration_format(90 * NS_PER_SEC + 500 * NS_PER_MS, text);
	assert_string_equal(text, "1m30.5s");
	duration_format(3600 * NS_PER_SEC, text);
	assert_string_equal(text, "1h0m0s");
	duration_format(-1500000, text);
	assert_string_equal(text, "-1.5ms");
}

static void sizes(void **state)
{
	char text[TEXT_SHORT];
	int64_t v;

	(void)state;
	size_human(4261234, 3, text);
	assert_string_equal(text, "4.26MB");
	size_human(999, 3, text);
	assert_string_equal(text, "999B");
	size_binary(1536.0 * 1024 * 1024, text);
	assert_string_equal(text, "1.5GiB");
	assert_int_equal(cpus_parse("1.25", &v), 0);
	assert_int_equal(v, 1250000000);
	assert_int_equal(cpus_parse("1.25x", &v), -EINVAL);
}

static void cuts(void **state)
{
	char *text = text_cut("h\303\251llo", 5);

	(void)state;
	assert_string_equal(text, "h\303\251llo");
	free(text);
	text = text_cut("h\303\251llo", 3);
	assert_string_equal(text, "h\303\251\342\200\246");
	free(text);
	text = id_short("sha256:0123456789abcdef", false);
	assert_string_equal(text, "0123456789ab");
	free(text);
}

static void a_terminal_only_shows_it(void **state)
{
	static const struct {
		const char *text, *plain;
	} cases[] = {
		{"h\303\251llo \342\200\246", "h\303\251llo \342\200\246"},
		{"a\nb\tc\r", "a\\nb\\tc\\r"},
		{"\033[31m\177", "\\x1b[31m\\x7f"},
		{"\302\233A", "\\xc2\\x9bA"}, /* C1 CSI, which some terminals treat as "\033[" */
		{"a\342\200\256b", "a\\xe2\\x80\\xaeb"}, /* U+202E, which reverses what follows */
		{"\377\303", "\\xff\\xc3"},
		{"say \"\\\"", "say \\\"\\\\\\\""},
	};

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		char *plain = text_plain(cases[i].text, "\"\\");

		assert_string_equal(plain, cases[i].plain);
		free(plain);
	}
}

static void letters_that_differ(void **state)
{
	static const struct {
		const char *a, *b;
		size_t n;
	} cases[] = {{"ps", "ps", 0}, {"stpo", "stop", 1}, {"", "ab", 2}, {"kitten", "sitting", 3}};
	char longer[3 * TEXT_SHORT];

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(typo_distance(cases[i].a, cases[i].b), cases[i].n);
		assert_int_equal(typo_distance(cases[i].b, cases[i].a), cases[i].n);
	}
	memset(longer, 'a', sizeof longer);
	longer[sizeof longer - 1] = 0;
	assert_int_equal(typo_distance(longer, "a"), sizeof longer - 1);
}

static void templates(void **state)
{
	json_t *v = json_loads("{\"A\":{\"B\":\"x\",\"N\":3},\"L\":[\"p\",\"q\"]}", 0, NULL);
	json_t *map = json_loads("{\"80/tcp\":{\"my-net\":1}}", 0, NULL);
	struct buf b = BUF_INIT(1000);
	struct err e = ERR_INIT;

	(void)state;
	assert_ok(template_run("{{.A.B}}\\t{{ .A.N }} {{json .A}} {{.L}} {{.A}}", v, &b, &e), &e);
	assert_string_equal(buf_text(&b), "x\t3 {\"B\":\"x\",\"N\":3} [p q] map[B:x N:3]");
	assert_int_equal(template_run("{{.C}}", v, &b, &e), -EINVAL);
	assert_string_equal(e.msg, "template: unknown field C; available fields: A, L");
	buf_reset(&b);
	assert_ok(template_run("{{.80/tcp.my-net}}", map, &b, &e), &e);
	assert_string_equal(buf_text(&b), "1");
	json_decref(map);
	assert_int_equal(template_run("{{.A", v, &b, &e), -EINVAL);
	assert_int_equal(template_run("{{range .L}}", v, &b, &e), -EINVAL);
	for (unsigned depth = LIMIT_TEMPLATE_DEPTH; depth <= LIMIT_TEMPLATE_DEPTH + 1; depth++) {
		auto_buf deep = BUF_INIT(4000);

		for (unsigned i = 0; i < 2 * depth; i++)
			(void)buf_adds(&deep, i < depth ? "{{if .A}}" : "{{end}}");
		assert_int_equal(template_run(buf_text(&deep), v, &b, &e),
				 depth > LIMIT_TEMPLATE_DEPTH ? -EINVAL : 0);
	}
	buf_done(&b);
	json_decref(v);
}

static void ports(void **state)
{
	char tcp[] = "tcp";
	char any[] = "0.0.0.0";
	struct port_view v[] = {
		{any, 80, 8080, tcp}, {NULL, 91, 0, tcp}, {NULL, 90, 0, tcp}, {any, 70, 70, tcp}};
	char *text = ports_text(v, 4);

	(void)state;
	assert_string_equal(text, "0.0.0.0:70->70/tcp, 90-91/tcp, 0.0.0.0:8080->80/tcp");
	free(text);
	text = ports_text(NULL, 0);
	assert_string_equal(text, "");
	free(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(lengths_of_time),
					   TEST(sizes),
					   TEST(cuts),
					   TEST(a_terminal_only_shows_it),
					   TEST(letters_that_differ),
					   TEST(templates),
					   TEST(ports)};

	return RUN_TESTS(tests);
}
