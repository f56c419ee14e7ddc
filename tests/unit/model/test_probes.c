/*
 * Tests of probe labels, the timing of readiness probes, and the responses to HTTP probes.
 */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "model/host/health.h"
#include "model/host/probe_labels.h"
#include "model/host/probe_response.h"
#include "model/value/labels.h"
#include "unit/test.h"

static int check(const char *name, const char *value, const char *network_mode)
{
	CLEANUP(strmap_done) struct strmap labels = {0};
	struct err e = ERR_INIT;
	int rc;

	strmap_set(&labels, name, value);
	rc = probe_labels_check(&labels, NULL, network_mode, &e);
	assert_true(rc == 0 || strstr(e.msg, name));
	return rc;
}

static void the_advice_for_a_path_encodes_a_whole_character(void **state)
{
	CLEANUP(strmap_done) struct strmap labels = {0};
	struct err e = ERR_INIT;

	strmap_set(&labels, READY_HTTP_LABEL, "80/sant\xc3\xa9\xc3\xa9");
	assert_int_equal(probe_labels_check(&labels, NULL, NULL, &e), -EINVAL);
	assert_string_equal(strstr(e.msg, "write it as"), "write it as %C3%A9");
}

static void a_label_names_only_a_port_and_a_path(void **state)
{
	static const char *const bad[] = {"0",          "65536",   "4294967376", "-1",     " 80",
					  "/up",        "db:80",   "http://db/", "80@db/", "80/a b",
					  "80/\r\nA:b", "80/\xff", "80/#a"};
	auto_free char *longest = xasprintf("80/%0*d", LIMIT_PROBE_PATH - 1, 0);
	auto_free char *too_long = xasprintf("%s0", longest);

	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(check(HEALTH_HTTP_LABEL, bad[i], NULL), -EINVAL);
	assert_int_equal(check(READY_HTTP_LABEL, longest, NULL), 0);
	assert_int_equal(check(READY_HTTP_LABEL, too_long, NULL), -EINVAL);
	assert_int_equal(check(READY_TCP_LABEL, "65535", "none"), 0);
	assert_int_equal(check(READY_TCP_LABEL, "80/up", NULL), -EINVAL);
	assert_int_equal(check(READY_TCP_LABEL, "80", "host"), -EINVAL);
	assert_int_equal(check(HEALTH_TCP_LABEL, "80", "container:db"), -EINVAL);
}

static void a_command_is_text_or_an_array_of_strings(void **state)
{
	assert_int_equal(check(READY_CMD_LABEL, "[ -e /ready ]", "host"), 0);
	assert_int_equal(check(READY_CMD_LABEL, "[\"/app\", \"ready\"]", NULL), 0);
	assert_int_equal(check(READY_CMD_LABEL, "[\"/app\", 1]", NULL), -EINVAL);
	assert_int_equal(check(READY_CMD_LABEL, "[]", NULL), -EINVAL);
}

static void readiness_starts_until_it_passes_and_ends_with_one_failure(void **state)
{
	struct healthcheck timing = readiness_timing(&(struct healthcheck){0});
	int64_t late = 86400 * NS_PER_SEC;
	struct health h = {0};

	assert_false(health_add(&h, &timing, 0,
				&(struct health_result){.start_ns = late, .exit_code = 1}));
	assert_int_equal(healthcheck_wait(&timing, h.status, late), NS_PER_SEC);
	assert_true(health_add(&h, &timing, 0, &(struct health_result){0}));
	assert_int_equal(healthcheck_wait(&timing, h.status, late), 10 * NS_PER_SEC);
	assert_true(health_add(&h, &timing, 0, &(struct health_result){.exit_code = 1}));
	assert_string_equal(readiness_name(h.status), "unready");
	table_done(&health_table, &h);
}

static void a_response_is_complete_with_its_last_byte(void **state)
{
	static const struct {
		const char *text, *output;
		bool passed;
	} cases[] = {
		{"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok", "HTTP 200 OK", true},
		{"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 204\r\n\r\n", "HTTP 204", true},
		{"HTTP/1.0 399 X\nContent-Length:0\n\n", "HTTP 399 X", true},
		{"HTTP/1.1 400 X\r\nContent-Length: 5\r\n\r\n\033a\r\nb", "HTTP 400 X: ?a b",
		 false},
		{"HTTP/1.1 503 X\r\nTransfer-Encoding: chunked\r\n\r\n"
		 "2\r\nbu\r\n2;a\r\nsy\r\n0\r\n\r\n",
		 "HTTP 503 X: busy", false},
		{"HTTP/1.1 2000\r\n", "the response is not HTTP: HTTP/1.1 2000", false},
		{"-ERR\r\n", "the response is not HTTP: -ERR", false},
	};
	struct probe_response r = {0};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		for (size_t n = 0; n <= strlen(cases[i].text); n++) {
			probe_response_parse(cases[i].text, n, &r);
			assert_int_equal(r.complete, !cases[i].text[n]);
		}
		assert_string_equal(r.output, cases[i].output);
		assert_int_equal(r.passed, cases[i].passed);
	}
}

static void an_endless_response_ends_at_the_limit(void **state)
{
	auto_free char *text = xasprintf("HTTP/1.1 500 X\r\n\r\n%0*d", LIMIT_PROBE_RESPONSE, 0);
	struct probe_response r;

	probe_response_parse(text, LIMIT_PROBE_RESPONSE - 1, &r);
	assert_false(r.complete);
	probe_response_parse(text, LIMIT_PROBE_RESPONSE, &r);
	assert_true(r.complete && !r.passed);
	assert_int_equal(strlen(r.output), LIMIT_PROBE_OUTPUT);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(a_label_names_only_a_port_and_a_path),
		TEST(the_advice_for_a_path_encodes_a_whole_character),
		TEST(a_command_is_text_or_an_array_of_strings),
		TEST(readiness_starts_until_it_passes_and_ends_with_one_failure),
		TEST(a_response_is_complete_with_its_last_byte),
		TEST(an_endless_response_ends_at_the_limit),
	};

	return RUN_TESTS(tests);
}
