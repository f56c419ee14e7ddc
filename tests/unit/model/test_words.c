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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_placeholders),
		cmocka_unit_test(test_long_texts),
	};

	return RUN_TESTS(tests);
}
