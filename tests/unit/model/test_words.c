/*
 * Tests of template placeholders in service specifications.
 */
#include "unit/test.h"

#include <errno.h>
#include <stdio.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "model/value/placeholder.h"

static void test_placeholders(void **state)
{
	static const char *const good[] = {"",
					   "plain",
					   "{ }",
					   "{{.Task.Slot}}",
					   "a{{ .Node.Hostname }}b{{.Service.Labels.x}}",
					   "{{.Service.ID}}{{.Service.Name}}{{.Node.ID}}",
					   "{{.Task.ID}}{{.Task.Name}}"};
	static const char *const bad[] = {"{{",        "{{.Task.Slot}",        "{{}}",
					  "{{.Task}}", "{{.Service.Labels.}}", "{{ env }}"};
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(good); i++)
		assert_ok(placeholders_check(good[i], &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(placeholders_check(bad[i], &e), -EINVAL);
}

static int too_much(const void *arg, const char *name, size_t n, struct buf *ret)
{
	(void)arg;
	(void)name;
	(void)n;
	for (size_t i = 0; i <= LIMIT_PLACEHOLDER_GROWTH / 1024; i++)
		(void)buf_addf(ret, "%1024d", 1);
	return 0;
}

/* The text may have any length, but expansion may lengthen it by at most 64 KiB. */
static void test_long_texts(void **state)
{
	auto_free char *text = xcalloc(1, 200001), *out = NULL;
	struct err e = ERR_INIT;

	memset(text, 'x', 200000);
	assert_ok(placeholders_check(text, &e), &e);
	assert_int_equal(placeholders_expand("{{.Task.ID}}", too_much, NULL, &out, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "too long"));
}

static int slot_two(const void *arg, const char *name, size_t n, struct buf *ret)
{
	return buf_adds(ret, strcmp(name, ".Task.Slot") == 0 ? "2"
			     : placeholder_label(name)       ? name
							     : "");
}

static void test_conditions(void **state)
{
	static const char *const good[][2] = {
		{"R={{if eq .Task.Slot \"1\"}}primary{{else}}replica{{end}}", "R=replica"},
		{"{{if eq .Task.Slot \"1\"}}a{{else if eq .Task.Slot \"3\" "
		 "\"2\"}}{{.Task.Slot}}{{end}}",
		 "2"},
		{"a\\n {{- if and (ne .Task.Slot \"1\") (not .Node.ID) -}} b{{end}}", "a\\nb"},
		{"{{if index .Service.Labels \"a-b\"}}{{index .Service.Labels \"a-b\"}}{{end}}",
		 ".Service.Labels.a-b"},
	};
	static const char *const bad[] = {
		"{{if .Task.Slot}}",
		"{{if}}{{end}}",
		"{{if .}}{{end}}",
		"{{if .Task.Slot}}{{.Task.Nope}}{{end}}",
		"{{if .Task.Slot}}{{printf \"%s\" 1}}{{end}}",
		"{{if .Task.Slot}}{{range 9}}{{end}}{{end}}",
		"{{if $x := 1}}{{end}}",
		"{{if (.Task).Slot}}{{end}}",
		"{{if index .Task \"Slot\"}}{{end}}",
		"{{if index}}{{end}}",
		"{{if eq .Task.Slot}}{{end}}",
	};
	struct err e = ERR_INIT;
	char *out = NULL;

	for (size_t i = 0; i < ARRAY_LEN(good); i++) {
		assert_ok(placeholders_check(good[i][0], &e), &e);
		assert_ok(placeholders_expand(good[i][0], slot_two, NULL, &out, &e), &e);
		assert_string_equal(out, good[i][1]);
		free(out);
	}
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(placeholders_check(bad[i], &e), -EINVAL);
	assert_int_equal(placeholders_expand("{{if .Task.ID}}{{end}}", too_much, NULL, &out, &e),
			 -EINVAL);
	assert_non_null(strstr(e.msg, "too long"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_placeholders),
		cmocka_unit_test(test_long_texts),
		cmocka_unit_test(test_conditions),
	};

	return RUN_TESTS(tests);
}
