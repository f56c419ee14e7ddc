/*
 * Tests of api/metrics/exposition.h.
 */
#include <string.h>

#include "api/metrics/exposition.h"
#include "base/clock.h"
#include "base/limits/monitoring.h"
#include "base/mem.h"
#include "unit/test.h"

static void label_values_are_escaped_repaired_and_cut(void **state)
{
	char wide[LIMIT_METRICS_LABEL + 2] = "";
	auto_buf labels = METRIC_LABELS;

	metric_label_add(&labels, "empty", "");
	metric_label_add(&labels, "a", "q\"b\\n\n");
	metric_label_add(&labels, "b", "x\xff");
	assert_string_equal(buf_text(&labels), "a=\"q\\\"b\\\\n\\n\",b=\"x\xef\xbf\xbd\"");
	buf_reset(&labels);
	memset(wide, 'w', sizeof wide - 1);
	metric_label_add(&labels, "c", wide);
	assert_int_equal(labels.len, strlen("c=\"\"") + LIMIT_METRICS_LABEL);
}

static void histogram_buckets_are_cumulative(void **state)
{
	auto_buf out = BUF_INIT(1 << 16);
	struct histogram h = {0};

	histogram_add(&h, NS_PER_MS);
	histogram_add(&h, 2 * NS_PER_MS);
	histogram_add(&h, 100 * NS_PER_SEC);
	metric_histogram(&out, "t", "Help.", &h);
	assert_non_null(
		strstr(buf_text(&out), "t_bucket{le=\"0.001\"} 1\nt_bucket{le=\"0.005\"} 2\n"));
	assert_non_null(strstr(buf_text(&out), "t_bucket{le=\"60\"} 2\nt_bucket{le=\"+Inf\"} 3\n"
					       "t_sum 100.003\nt_count 3\n"));
}

static void a_table_is_written_by_column_in_any_pieces(void **state)
{
	static const struct metric columns[] = {{"m", METRIC_GAUGE, "Help.", "s=\"a\""},
						{"m", METRIC_GAUGE, NULL, "s=\"b\""}};
	struct metric_table t = METRIC_TABLE(columns);
	auto_buf labels = METRIC_LABELS, out = BUF_INIT(1 << 16);
	double *first, *second;
	unsigned pieces = 1;

	first = metric_table_add(&t, &labels);
	metric_label_add(&labels, "n", "2");
	second = metric_table_add(&t, &labels);
	first[0] = 0.5;
	second[0] = 1e12;
	second[1] = -3;
	while (!metric_table_write(&t, &out, out.len + 1))
		pieces++;
	assert_int_equal(pieces, 3);
	assert_string_equal(buf_text(&out),
			    "# HELP m Help.\n# TYPE m gauge\nm{s=\"a\"} 0.5\n"
			    "m{n=\"2\",s=\"a\"} 1000000000000\nm{n=\"2\",s=\"b\"} -3\n");
	metric_table_done(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(label_values_are_escaped_repaired_and_cut),
		TEST(histogram_buckets_are_cumulative),
		TEST(a_table_is_written_by_column_in_any_pieces),
	};

	return RUN_TESTS(tests);
}
