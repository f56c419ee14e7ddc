/*
 * Tests of the webhook's events and messages.
 */
#include "unit/test.h"

#include <jansson.h>

#include "base/limits/swarm/problems.h"
#include "base/mem.h"
#include "manager/problems/digest.h"

static struct digest digest;
static char text[256];

static int digest_stop(void **state)
{
	digest_done(&digest);
	return 0;
}

/* Runs scans that find `warnings` problems, and then `critical` ones. */
static void scans(unsigned times, unsigned warnings, unsigned critical)
{
	const struct problem_sink sink = {digest_found, &digest};

	while (times--) {
		for (unsigned i = 0; i < warnings + critical; i++) {
			auto_free char *key = xasprintf("%u", i);
			const struct problem_draft d = {.code = PROBLEM_NODE_WARNING,
							.key = key,
							.critical = i >= warnings,
							.message = "<!here>\n@all"};

			problem_report(&sink, &d, "p%u", i);
		}
		digest_scanned(&digest, true);
	}
}

/* Delivers a message, and returns the length of its list with this name. */
static size_t deliver(const char *name)
{
	auto_buf body = BUF_INIT(1 << 20);
	json_auto_t *message = NULL;

	digest_write(&digest, "swarm", &body);
	digest_delivered(&digest);
	message = json_loads(buf_text(&body), 0, NULL);
	(void)snprintf(text, sizeof text, "%s",
		       json_string_value(json_object_get(message, "text")));
	return json_array_size(json_object_get(message, name));
}

static void brief_changes_cause_no_event(void **state)
{
	for (unsigned open = 0; open <= 1; open++) {
		for (int i = 0; i < 3; i++) {
			scans(DIGEST_SCANS - 1, !open, 0);
			assert_false(digest_has_events(&digest));
			scans(1, open, 0);
			assert_false(digest_has_events(&digest));
		}
		scans(DIGEST_SCANS, !open, 0);
		assert_int_equal(deliver(open ? "Closed" : "Opened"), 1);
	}
	assert_string_equal(text, "Closed: p0");
}

static void only_a_rise_in_severity_is_sent_again(void **state)
{
	scans(DIGEST_SCANS, 1, 0);
	assert_int_equal(deliver("Opened"), 1);
	scans(DIGEST_SCANS, 0, 1);
	assert_int_equal(deliver("Opened"), 1);
	assert_non_null(strstr(text, "Critical: p0\n    &lt;!here&gt; @\u200ball\n"));
	scans(DIGEST_SCANS, 1, 0);
	scans(DIGEST_SCANS, 0, 1);
	assert_false(digest_has_events(&digest));
}

static void a_new_leader_waits_for_the_nodes_reports(void **state)
{
	struct webhook stored = {0};

	scans(DIGEST_SCANS, 1, 0);
	assert_int_equal(deliver("Opened"), 1);
	digest_save(&digest, &stored);
	digest_done(&digest);
	LIST_EACH (p, &stored.open)
		digest_know(&digest, p);
	table_done(&webhook_table, &stored);
	for (int i = 0; i < DIGEST_SCANS; i++)
		digest_scanned(&digest, false);
	assert_false(digest_has_events(&digest));
	scans(DIGEST_SCANS, 0, 0);
	assert_int_equal(deliver("Closed"), 1);
}

static void a_flood_is_bounded_and_critical_problems_go_first(void **state)
{
	scans(DIGEST_SCANS, LIMIT_WEBHOOK_OPEN, LIMIT_WEBHOOK_OPEN);
	for (int sent = 0; sent < LIMIT_WEBHOOK_OPEN; sent += LIMIT_WEBHOOK_EVENTS) {
		assert_int_equal(deliver("Opened"), LIMIT_WEBHOOK_EVENTS);
		assert_int_equal(text[0], sent < LIMIT_WEBHOOK_OPEN / 2 ? 'C' : 'W');
	}
	assert_false(digest_has_events(&digest));
}

#define CASE(name) cmocka_unit_test_teardown(name, digest_stop)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(brief_changes_cause_no_event),
		CASE(only_a_rise_in_severity_is_sent_again),
		CASE(a_new_leader_waits_for_the_nodes_reports),
		CASE(a_flood_is_bounded_and_critical_problems_go_first),
	};

	return RUN_TESTS(tests);
}
