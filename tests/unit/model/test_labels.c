/*
 * Tests of model/value/labels.h: the table's consistency, the getters, validation and warnings.
 */
#include "model/value/labels.h"

#include <string.h>

#include "base/clock.h"
#include "base/limits/labels.h"
#include "base/mem.h"
#include "model/value/features.h"
#include "unit/test.h"

#define auto_labels CLEANUP(strmap_done) struct strmap

static void every_row_is_consistent(void **state)
{
	const struct strmap none = {0};

	for (const struct label *l = label_table; l->name; l++) {
		auto_free char *values = label_values(l);
		struct err e = ERR_INIT;
		int64_t n;

		assert_int_equal(strncmp(l->name, LABEL_PREFIX, strlen(LABEL_PREFIX)), 0);
		assert_ptr_equal(label_find(l->name), l);
		assert_true(str_is_set(values) && str_is_set(l->help));
		assert_ok(label_read(&none, l->name, &n, &e), &e); /* the default is valid */
		assert_true(l->type == LABEL_TEXT || l->type == LABEL_CHOICE ||
			    (l->min >= 0 && l->max > l->min));
		assert_true(!l->needs || label_find(l->needs)->scope == l->scope);
		assert_int_equal(l->mode != LABEL_MODE_ANY, l->mode_error != NULL);
		assert_true(l->manager_level <= FEATURE_LEVEL && l->node_level <= FEATURE_LEVEL);
		assert_true(!l->node_level || l->scope == LABEL_SCOPE_CONTAINER ||
			    l->scope == LABEL_SCOPE_SERVICE);
	}
	for (const struct label_flag *f = label_flags; f->label; f++)
		assert_true(label_find(f->label)->scope == LABEL_SCOPE_SERVICE ||
			    label_find(f->label)->scope == LABEL_SCOPE_CONTAINER);
}

static void values_are_parsed_by_type(void **state)
{
	static const struct {
		const char *name, *text;
		int64_t n; /* -1 if it is refused */
	} cases[] = {
		{BALANCE_LABEL, "least-used", 2},
		{BALANCE_LABEL, "Source", -1},
		{SCHEDULE_HISTORY_LABEL, "0", 0},
		{SCHEDULE_HISTORY_LABEL, "0000000000000000000000007", 7},
		{SCHEDULE_HISTORY_LABEL, "+7", -1},
		{SCHEDULE_HISTORY_LABEL, "7.0", -1},
		{SCHEDULE_HISTORY_LABEL, "7.", -1},
		{SCHEDULE_HISTORY_LABEL, "18446744073709551617", -1},
		{AUTOSCALE_TARGET_LABEL, "12", 12000},
		{AUTOSCALE_TARGET_LABEL, "12.05", 12050},
		{AUTOSCALE_TARGET_LABEL, "0.001", 1},
		{AUTOSCALE_TARGET_LABEL, "0.000", -1},
		{AUTOSCALE_TARGET_LABEL, "1.2.3", -1},
		{AUTOSCALE_TARGET_LABEL, "9223372036854775.808", -1},
		{AUTOSCALE_MEMORY_LABEL, "2k", 2048},
		{KEY_PERIOD_LABEL, "3s", 3 * NS_PER_SEC},
		{KEY_PERIOD_LABEL, "2999ms", -1},
		{UPDATE_DEADLINE_LABEL, "0", 0},
		{UPDATE_DEADLINE_LABEL, "-1ns", -1},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_labels labels = {0};
		struct err e = ERR_INIT;
		int64_t n = -1;

		strmap_set(&labels, cases[i].name, cases[i].text);
		assert_int_equal(label_read(&labels, cases[i].name, &n, &e),
				 cases[i].n < 0 ? -EINVAL : 0);
		assert_int_equal(n, cases[i].n);
		assert_true(n >= 0 ||
			    (strstr(e.msg, cases[i].name) && strstr(e.msg, cases[i].text)));
	}
}

static void an_absent_or_invalid_label_has_its_default(void **state)
{
	auto_labels labels = {0};

	assert_true(label_is(&labels, SHARE_LABEL, "on"));
	assert_null(label_text(&labels, SSH_LABEL));
	assert_int_equal(label_number(&labels, UPDATE_DEADLINE_LABEL), 0);
	assert_int_equal(label_number(&labels, AUTOSCALE_WINDOW_LABEL), 300 * NS_PER_SEC);
	strmap_set(&labels, AUTOSCALE_WINDOW_LABEL, "soon");
	assert_int_equal(label_number(&labels, AUTOSCALE_WINDOW_LABEL), 300 * NS_PER_SEC);
}

static int service_check(const char *name, const char *value, enum label_mode mode)
{
	auto_labels labels = {0};

	strmap_set(&labels, name, value);
	return labels_check(&labels, LABEL_SCOPE_SERVICE, mode, NULL);
}

static void only_an_active_label_needs_its_mode(void **state)
{
	assert_int_equal(service_check(REBALANCE_LABEL, "auto", LABEL_MODE_REPLICATED), 0);
	assert_int_equal(service_check(REBALANCE_LABEL, "auto", LABEL_MODE_JOB), -EINVAL);
	assert_int_equal(service_check(REBALANCE_LABEL, "off", LABEL_MODE_JOB), 0);
	assert_int_equal(service_check(STICKY_LABEL, "false", LABEL_MODE_ANY), 0);
}

static void unknown_labels_are_refused_only_below_reserved_prefixes(void **state)
{
	auto_labels labels = {0};

	assert_int_equal(service_check("shoal.cron.zone", "UTC", LABEL_MODE_JOB), -EINVAL);
	assert_int_equal(service_check("shoal.balance.locl", "true", LABEL_MODE_ANY), 0);
	assert_int_equal(service_check(PRIVILEGED_LABEL, "maybe", LABEL_MODE_ANY), 0);
	assert_int_equal(service_check(PROXY_LABEL, "false", LABEL_MODE_ANY), -EINVAL);
	strmap_set(&labels, "shoal.cron.zone", "UTC");
	assert_int_equal(labels_check(&labels, LABEL_SCOPE_CONTAINER, LABEL_MODE_ANY, NULL), 0);
}

static void a_misspelt_label_gets_a_warning_with_the_nearest_name(void **state)
{
	static const char *const cases[][2] = {
		{"shoal.balance.locl",
		 "the service label shoal.balance.locl is unknown and has no effect; did you mean "
		 "the service label shoal.balance.local?"},
		{"shoal.depends-on", "did you mean the service label shoal.depends_on?"},
		{"shoal.placement.stick", "did you mean the service label shoal.placement.sticky?"},
		{"shoal.priviledged", "did you mean the container label shoal.privileged?"},
		{"shoal.privileged", "has no effect: it is a container label"},
		{"shoal.team", "the service label shoal.team is unknown and has no effect"},
		{"shoal.", "the service label shoal. is unknown and has no effect"},
		{"shoal.balance", NULL},
		{"shoals.balance", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const char *end = cases[i][1];
		auto_labels labels = {0};
		struct strs warnings = {0};

		strmap_set(&labels, cases[i][0], "");
		labels_warn(&labels, LABEL_SCOPE_SERVICE, &warnings);
		assert_int_equal(warnings.n, end != NULL);
		STRS_EACH (text, &warnings)
			assert_string_equal(text + strlen(text) -
						    MIN_OF(strlen(text), strlen(str_or_empty(end))),
					    end);
		strs_done(&warnings);
	}
}

static void the_number_of_warnings_is_limited(void **state)
{
	auto_labels labels = {0};
	struct strs warnings = {0};

	for (unsigned i = 0; i <= LIMIT_LABEL_WARNINGS; i++) {
		auto_free char *name = xasprintf("shoal.mine.%u", i);

		strmap_set(&labels, name, "");
	}
	strs_add(&warnings, "an earlier warning");
	labels_warn(&labels, LABEL_SCOPE_SERVICE, &warnings);
	assert_int_equal(warnings.n, 1 + LIMIT_LABEL_WARNINGS);
	strs_done(&warnings);
}

static void booleans_are_put_in_lower_case_and_lines_are_joined(void **state)
{
	static const char *const cases[][3] = {
		{STICKY_LABEL, "True", "true"},
		{ROTATE_LABEL, "FALSE", "false"},
		{PROXY_LABEL, "TRUE", "true"},
		{PROXY_LABEL, "1", "1"},
		{STICKY_LABEL, "Prefer", "Prefer"},
		{HTTP_HOST_LABEL, "True", "True"},
		{"traefik.enable", "True", "True"},
		{HTTP_HOST_LABEL, "a.test,\r\n  b.test\n", "a.test, b.test"},
		{BACKUP_LABEL, "0 3 * * *\n", "0 3 * * *"},
		{STICKY_LABEL, "True\n", "true"},
		{BACKUP_COMMAND_LABEL, "a\nb\n", "a\nb\n"},
		{"traefik.rule", "a\n", "a\n"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_labels labels = {0};

		strmap_set(&labels, cases[i][0], cases[i][1]);
		labels_normalize(&labels);
		assert_string_equal(strmap_get(&labels, cases[i][0]), cases[i][2]);
	}
	for (const struct label *l = label_table; l->name; l++)
		if (l->choices[0] && strcmp(l->choices[0], "true") == 0 &&
		    strcmp(l->name, STICKY_LABEL) != 0 && strcmp(l->name, LINK_LOCAL_LABEL) != 0)
			assert_string_equal(l->by_default, "false");
}

static void a_duration_may_have_days_and_its_error_lists_the_units(void **state)
{
	static const struct {
		const char *text;
		int64_t hours; /* 0 if it is invalid */
	} cases[] = {{"3d", 72},   {"1d12h", 36}, {"0.5d", 12}, {"24h", 24},
		     {"24H", 0},   {"5 min", 0},  {"60", 0},    {"d", 0},
		     {"1d-1h", 0}, {"1dd", 0},    {"1h1d", 0},  {"-1d", 0}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_labels labels = {0};
		struct err e = ERR_INIT;
		int64_t ns = 0;

		strmap_set(&labels, IMAGE_FOLLOW_AGE_LABEL, cases[i].text);
		(void)label_read(&labels, IMAGE_FOLLOW_AGE_LABEL, &ns, &e);
		assert_int_equal(ns, cases[i].hours * 3600 * 1000000000);
		assert_int_equal(strstr(e.msg, "the units d, h, m, s or ms") != NULL,
				 !cases[i].hours);
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(every_row_is_consistent),
		TEST(values_are_parsed_by_type),
		TEST(a_duration_may_have_days_and_its_error_lists_the_units),
		TEST(an_absent_or_invalid_label_has_its_default),
		TEST(only_an_active_label_needs_its_mode),
		TEST(unknown_labels_are_refused_only_below_reserved_prefixes),
		TEST(a_misspelt_label_gets_a_warning_with_the_nearest_name),
		TEST(the_number_of_warnings_is_limited),
		TEST(booleans_are_put_in_lower_case_and_lines_are_joined),
	};

	return RUN_TESTS(tests);
}
