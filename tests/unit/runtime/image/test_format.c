/*
 * Tests for runtime/image/format: platforms, and JSON that only Go's decoder accepts.
 */
#include "unit/test.h"

#include <string.h>

#include "base/mem.h"
#include "runtime/image/format/config.h"
#include "runtime/image/format/image_json.h"
#include "runtime/image/format/platform.h"

#define FFFD "\xef\xbf\xbd"

static void platforms_are_normalized(void **state)
{
	static const char *const cases[][2] = {
		{"amd64", "linux/amd64"},
		{"Linux/X86_64", "linux/amd64"},
		{"aarch64", "linux/arm64/v8"},
		{"linux/arm/6", "linux/arm/v6"},
		{"ARMHF", "linux/arm/v7"},
		{"linux/arm64/v8.2", "linux/arm64/v8.2"},
		{"macos/i386", "darwin/386"},
		{"", NULL},
		{"nonsense", NULL},
		{"linux/", NULL},
		{"/amd64", NULL},
		{"linux/arm/v7/x", NULL},
		{"linux/*", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct image_platform p;
		int rc = image_platform_read(cases[i][0], &p, NULL);
		auto_free char *text = image_platform_text(&p);

		assert_int_equal(rc, cases[i][1] ? 0 : -EINVAL);
		if (rc == 0)
			assert_string_equal(text, cases[i][1]);
		table_done(&image_platform_table, &p);
	}
}

static int score(const char *wanted, const char *architecture, const char *variant)
{
	const struct image_platform offered = {.architecture = (char *)(uintptr_t)architecture,
					       .variant = (char *)(uintptr_t)variant};
	struct image_platform wants;
	int ret;

	assert_int_equal(image_platform_read(wanted, &wants, NULL), 0);
	ret = image_platform_score(&wants, &offered);
	table_done(&image_platform_table, &wants);
	return ret;
}

static void closer_platforms_score_higher(void **state)
{
	assert_true(score("linux/amd64/v3", "amd64", "v3") >
		    score("linux/amd64/v3", "x86_64", "v2"));
	assert_true(score("linux/amd64/v3", "x86_64", "v2") >
		    score("linux/amd64/v3", "amd64", NULL));
	assert_true(score("amd64", "amd64", "v1") > score("amd64", "i386", NULL));
	assert_true(score("amd64", "i386", NULL) > 1);
	assert_true(score("arm64", "aarch64", NULL) > score("arm64", "arm", "7"));
	assert_true(score("arm64", "arm", "7") > score("arm64", "arm", "v6"));
	assert_int_equal(score("amd64", "amd64", "v2"), 0);
	assert_int_equal(score("386", "amd64", NULL), 0);
	assert_int_equal(score("linux/arm/v6", "arm", NULL), 0);
	assert_int_equal(score("arm64", "arm64", "v99999999999999999999"), 0);
	assert_int_equal(score("windows/amd64", "amd64", NULL), 0);
	assert_int_equal(score("amd64", NULL, NULL), 0);
}

static void strings_are_repaired(void **state)
{
	static const char *const cases[][2] = {
		{"\"a\\u0000\\\\u0000\\\"\"", "a" FFFD "\\u0000\""},
		{"\"\\ud83d\\ud83d\\udc1f\\udc1f\"", FFFD "\xf0\x9f\x90\x9f" FFFD},
		{"\"\xe9 \xc3\xa9 1e999 \xc3\"", FFFD " \xc3\xa9 1e999 " FFFD},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *value = image_json_parse(cases[i][0], strlen(cases[i][0]), NULL);

		assert_non_null(value);
		assert_string_equal(json_string_value(value), cases[i][1]);
	}
}

static void every_truncated_text_is_refused(void **state)
{
	static const char text[] =
		"{\"a\":[-1e999,18446744073709551615,\"\\ud83d\\udc1f\\u0000\xe9\"]}";

	for (size_t n = 1; n <= strlen(text); n++) {
		auto_free char *exact = xmemdup(text, n);
		json_auto_t *value = image_json_parse(exact, n, NULL);

		assert_int_equal(value != NULL, n == strlen(text));
	}
}

static void only_image_documents_are_read_leniently(void **state)
{
	static const char text[] =
		"{\"created\":\"1601-01-01T00:00:00Z\",\"rootfs\":{},\"a\":1e999}";
	static const char overflow[] =
		"{\"rootfs\":{},\"config\":{\"Healthcheck\":{\"Retries\":18446744073709551615}}}";
	struct image_config c = {0};

	assert_int_equal(json_read(&image_config_table, text, strlen(text), &c, NULL), -EINVAL);
	assert_true(image_config_read(overflow, strlen(overflow), &c, NULL) < 0);
	assert_int_equal(image_config_read(text, strlen(text), &c, NULL), 0);
	assert_int_equal(c.created_ns, 0);
	assert_string_equal(c.os, "linux");
	table_done(&image_config_table, &c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(platforms_are_normalized),
		TEST(closer_platforms_score_higher),
		TEST(strings_are_repaired),
		TEST(every_truncated_text_is_refused),
		TEST(only_image_documents_are_read_leniently),
	};

	return RUN_TESTS(tests);
}
