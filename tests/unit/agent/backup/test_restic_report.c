/*
 * The meaning of the messages and exit statuses of restic 0.14 and 0.18.
 */
#include "unit/test.h"

#include "agent/restic/command.h"
#include "agent/restic/report.h"

#define ID "3cdc2d3f00112233445566778899aabbccddeeff00112233445566778899aabb"
#define EXIT_ERROR(code, message) \
	"{\"message_type\":\"exit_error\",\"code\":" #code ",\"message\":\"" message "\"}"

static struct restic_report report;
static char shown[1024], described[256];

/* Returns the status of `restic COMMAND ARGUMENT` after this line. */
static int outcome(enum restic_op op, const char *argument, const char *line, int exit_status)
{
	CLEANUP(strs_done) struct strs args = {0};
	auto_buf all = BUF_INIT(sizeof shown), what = BUF_INIT(sizeof described);
	auto_free char *text = restic_line_text(line);

	strs_add(&args, restic_ops[op].name);
	strs_add(&args, argument);
	report = (struct restic_report){.op = op, .args = &args};
	for (char *rest = text; rest;) {
		char *part = strsep(&rest, "\n");

		restic_report_add(&report, part);
		(void)buf_adds(&all, part);
	}
	restic_report_describe(&report, &what);
	(void)snprintf(shown, sizeof shown, "%s", buf_text(&all));
	(void)snprintf(described, sizeof described, "%s", buf_text(&what));
	return restic_report_status(&report, exit_status);
}

static void test_a_skipped_snapshot_fails_the_listing_and_is_named(void **state)
{
	static const char *const lines[] = {
		"could not load snapshot 3cdc2d3f: load <snapshot/3cdc2d3f00>: invalid data "
		"returned",
		"Ignoring \"" ID "\", could not load snapshot: unexpected HTTP response (503)",
		"Ignoring \"" ID "\": failed to load snapshot 3cdc2d3f: permission denied"};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", lines[i], 0), -EUCLEAN);
		assert_string_equal(described, "it cannot read snapshot 3cdc2d3f");
		assert_int_equal(outcome(RESTIC_FORGET, ID, lines[i], 0), -EUCLEAN);
		assert_int_equal(outcome(RESTIC_STATS, ID, lines[i], 0), -EUCLEAN);
		assert_int_equal(outcome(RESTIC_BACKUP, "--json", lines[i], 0), 0);
	}
	assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", "could not load snapshots: 503", 0),
			 -EUCLEAN);
	assert_string_equal(described, "it cannot list the snapshots");
}

static void test_a_snapshot_that_is_retried_until_the_stall_is_named(void **state)
{
	static const char line[] = "Load(<snapshot/3cdc2d3f00>, 0, 0) returned error, retrying "
				   "after 1.2s: unexpected HTTP response (503)";

	assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", line, 0), 0);
	assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", line, -ECANCELED), -ECANCELED);
	assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", line, -ETIMEDOUT), -EUCLEAN);
	assert_string_equal(described, "it cannot read snapshot 3cdc2d3f");
	assert_string_equal(shown,
			    "Load(<snapshot/3cdc2d3f00>, 0, 0): unexpected HTTP response (503)");
}

static void test_a_named_snapshot_that_does_not_exist_is_no_omission(void **state)
{
	static const char *const lines[] = {
		"Ignoring \"" ID "\": no matching ID found for prefix \"" ID "\"",
		"Ignoring \"" ID "\": failed to load snapshot 3cdc2d3f: <snapshot/3cdc2d3f00> does "
		"not exist"};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		assert_int_equal(outcome(RESTIC_FORGET, ID, lines[i], 0), 0);
		assert_false(report.snapshot_vanished);
		assert_int_equal(outcome(RESTIC_SNAPSHOTS, "--json", lines[i], 0), -EUCLEAN);
		assert_true(report.snapshot_vanished);
	}
}

static void test_files_that_a_prune_has_removed_are_noticed(void **state)
{
	(void)outcome(RESTIC_DUMP, ID,
		      "Load(<index/e3836cd090>, 0, 0) returned error, retrying after 1s: open "
		      "/repository/index/e383: no such file or directory",
		      1);
	assert_true(report.index_vanished && !report.data_vanished);
	(void)outcome(RESTIC_LS, ID,
		      "Load(<data/e3836cd090>, 9, 0) failed: <data/e3836cd090> does not exist", 1);
	assert_true(report.data_vanished && !report.index_vanished);
	(void)outcome(RESTIC_STATS, ID, "id " ID " not found in repository", 1);
	assert_true(report.data_vanished);
	(void)outcome(RESTIC_RESTORE, ID,
		      "Load(<data/e3836cd090>, 9, 0) failed: unexpected HTTP response (403)", 1);
	assert_false(report.data_vanished || report.index_vanished);
}

static void test_a_refused_removal_fails_whatever_the_exit_status(void **state)
{
	static const char old[] = "unable to remove <snapshot/3cdc2d3f00> from the repository";
	static const char new[] = "unable to remove data/" ID " from the repository";

	assert_int_equal(outcome(RESTIC_FORGET, ID, old, 1), -EUCLEAN);
	assert_int_equal(outcome(RESTIC_PRUNE, "", new, 0), -EUCLEAN);
	assert_int_equal(outcome(RESTIC_FORGET, ID, new, 3), -EUCLEAN);
	assert_contains(described, "cannot remove 1 of its files");
}

static void test_exit_statuses_and_older_messages_give_the_same_codes(void **state)
{
	assert_int_equal(outcome(RESTIC_CAT_CONFIG, "config", "", 10), -ENOENT);
	assert_int_equal(outcome(RESTIC_CAT_CONFIG, "config", "", 11), -EBUSY);
	assert_int_equal(outcome(RESTIC_CAT_CONFIG, "config", "", 12), -EKEYREJECTED);
	assert_int_equal(outcome(RESTIC_BACKUP, "", "", 3), -ENODATA);
	assert_int_equal(outcome(RESTIC_FORGET, ID, "", 3), -EIO);
	assert_int_equal(
		outcome(RESTIC_CAT_CONFIG, "config", "Fatal: wrong password or no key found", 1),
		-EKEYREJECTED);
	assert_int_equal(
		outcome(RESTIC_CAT_CONFIG, "config",
			"Stat(<config/0000000000>) returned error, retrying after 1s: Stat: "
			"The specified bucket does not exist",
			1),
		-ENOENT);
	assert_int_equal(
		outcome(RESTIC_CAT_CONFIG, "config",
			"Fatal: unable to open config file: Stat: The AWS Access Key Id you "
			"provided does not exist in our records.",
			1),
		-EIO);
}

static void test_a_locks_age_and_id_are_read(void **state)
{
	(void)outcome(RESTIC_PRUNE, NULL,
		      EXIT_ERROR(11,
				 "repository is already locked by PID 2 on a by root\\nlock was "
				 "created at 2027-01-04 12:27:22 (1h1m3.744175377s ago)\\nstorage "
				 "ID 18ae6652"),
		      11);
	assert_int_equal(report.lock_age_s, 3663);
	assert_string_equal(report.lock_id, "18ae6652");
}

static void test_json_errors_are_read_and_shown_as_text(void **state)
{
	assert_int_equal(
		outcome(RESTIC_BACKUP, "--json",
			EXIT_ERROR(11, "repository is already locked by PID 2 on shoal-1 by "
				       "root\\nthe `unlock` command can be used"),
			11),
		-EBUSY);
	assert_string_equal(report.holder, "shoal-1");
	assert_string_equal(shown, "repository is already locked by PID 2 on shoal-1 by root");
	(void)outcome(
		RESTIC_BACKUP, "--json",
		EXIT_ERROR(1, "load \\u003cindex/1\\u003e failed\\nmain.run\\n\\tmain.go:1 +0x1"),
		1);
	assert_string_equal(shown, "load <index/1> failed");
	(void)outcome(RESTIC_BACKUP, "--json",
		      "{\"message_type\":\"error\",\"error\":{\"message\":\"no access\"},"
		      "\"item\":\"/a\"}",
		      3);
	assert_string_equal(shown, "cannot read /a: no access");
}

static void test_the_location_leaves_room_for_the_reason(void **state)
{
	(void)outcome(RESTIC_CAT_CONFIG, "config",
		      "Fatal: unable to open repository at sftp://a@b:22//c: unable to start the "
		      "sftp session",
		      1);
	assert_true(report.ssh_failed);
	assert_string_equal(shown, "Fatal: unable to start the sftp session");
}

static void test_an_error_about_a_file_may_lack_its_reason(void **state)
{
	assert_true(restic_line_lacks_reason("{\"message_type\":\"error\",\"error\":{},"
					     "\"during\":\"archival\",\"item\":\"/volumes/a\"}"));
	assert_false(restic_line_lacks_reason("{\"message_type\":\"error\",\"error\":{\"message\":"
					      "\"input/output error\"},\"item\":\"/volumes/a\"}"));
	assert_false(restic_line_lacks_reason("{\"message_type\":\"exit_error\",\"code\":3}"));
	assert_false(restic_line_lacks_reason("/volumes/a does not exist, skipping"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_skipped_snapshot_fails_the_listing_and_is_named),
		TEST(test_a_snapshot_that_is_retried_until_the_stall_is_named),
		TEST(test_a_named_snapshot_that_does_not_exist_is_no_omission),
		TEST(test_files_that_a_prune_has_removed_are_noticed),
		TEST(test_a_refused_removal_fails_whatever_the_exit_status),
		TEST(test_exit_statuses_and_older_messages_give_the_same_codes),
		TEST(test_a_locks_age_and_id_are_read),
		TEST(test_json_errors_are_read_and_shown_as_text),
		TEST(test_the_location_leaves_room_for_the_reason),
		TEST(test_an_error_about_a_file_may_lack_its_reason),
	};

	return RUN_TESTS(tests);
}
