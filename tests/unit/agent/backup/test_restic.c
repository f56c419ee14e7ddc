/*
 * Runs of the real restic on a directory: its errors, locks and cache.
 */
#include "unit/agent/tools_rig.h"

#include <glob.h>
#include <signal.h>
#include <sys/wait.h>

#include "agent/engine/backup/engine_restic.h"
#include "agent/restic/cache.h"
#include "base/limits/swarm/tools.h"
#include "base/timers.h"

#define BYTES(text) ((struct bytes){(uint8_t *)(uintptr_t)(text), strlen(text)})

static struct repository repository;
static char location[256], id[65], output[4096];
static struct err err;
static unsigned waits;

static void on_done(void *arg, int status, struct buf *out, const struct err *e)
{
	err = *e;
	(void)snprintf(output, sizeof output, "%s", buf_text(out));
	uv_stop(&loop);
}

static void on_waiting(void *arg, const struct err *why)
{
	waits++;
}

static struct restic *start(struct restic_command c)
{
	c.repository = c.repository ? c.repository : &repository;
	c.output_max = c.output_max ? c.output_max : sizeof output - 1;
	c.done = on_done;
	c.waiting = on_waiting;
	return engine_restic_run(&engine, &c);
}

static int finish(void)
{
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	return err.code;
}

#define RUN(...) (start((struct restic_command){__VA_ARGS__}), finish())

static size_t count(const char *pattern)
{
	glob_t found = {0};
	size_t n = glob(in_dir(pattern), 0, NULL, &found) == 0 ? found.gl_pathc : 0;

	globfree(&found);
	return n;
}

static int setup(void **state)
{
	(void)rig_setup(state);
	(void)snprintf(location, sizeof location, "%s", in_dir("repository"));
	repository = (struct repository){
		.location = location, .url = BYTES(location), .password = BYTES("first password")};
	assert_int_equal(RUN(.op = RESTIC_CAT_CONFIG), -ENOENT);
	assert_ok(RUN(.op = RESTIC_INIT), &err);
	assert_ok(RUN(.op = RESTIC_CAT_CONFIG), &err);
	assert_int_equal(sscanf(strstr(output, "\"id\""), "\"id\": \"%64[0-9a-f]", id), 1);
	repository.id = id;
	return 0;
}

static void test_failures_are_told_apart(void **state)
{
	struct repository empty = repository;
	static struct repository other;
	static char other_id[65];

	empty.url = BYTES(in_dir("unmounted"));
	assert_int_equal(mkdir(in_dir("unmounted"), 0700), 0);
	assert_int_equal(RUN(.op = RESTIC_SNAPSHOTS, .lock = true, .repository = &empty), -ENOENT);
	assert_contains(err.msg, "that it is mounted");
	assert_int_equal(RUN(.op = RESTIC_INIT), -EEXIST);
	assert_int_equal(RUN(.op = RESTIC_SNAPSHOTS, .lock = true, .password = BYTES("wrong")),
			 -EKEYREJECTED);
	assert_int_equal(RUN(.op = RESTIC_CAT_CONFIG, .output_max = 10), -EMSGSIZE);
	assert_int_equal(RUN(.op = RESTIC_SNAPSHOTS, .lock = true, .timeout_ms = 1), -ETIMEDOUT);
	engine_restic_cancel(start((struct restic_command){.op = RESTIC_SNAPSHOTS, .lock = true}));
	assert_int_equal(finish(), -ECANCELED);

	(void)snprintf(other_id, sizeof other_id, "%064d", 0);
	other = repository;
	other.id = other_id;
	assert_int_equal(RUN(.op = RESTIC_SNAPSHOTS, .repository = &other), -ESTALE);
	assert_int_equal(RUN(.op = RESTIC_CHECK, .lock = true, .repository = &other), -ESTALE);
}

static void test_a_second_password_reads_what_the_first_has_saved(void **state)
{
	assert_ok(RUN(.op = RESTIC_KEY_ADD, .new_password = BYTES("second password")), &err);
	assert_ok(RUN(.op = RESTIC_BACKUP, .file = "stdin", .input = BYTES("the data")), &err);
	assert_ok(RUN(.op = RESTIC_DUMP, .id = "latest", .file = "stdin",
		      .password = BYTES("second password")),
		  &err);
	assert_string_equal(output, "the data");
}

/* Another process's listing can remove a new snapshot from the cache. */
static void test_only_an_abbreviated_snapshot_id_needs_the_cache(void **state)
{
	auto_free char *whole = xasprintf("%064d", 7);
	auto_free char *found = restic_cache_snapshot(&engine, id, whole);

	assert_non_null(found);
	assert_string_equal(found, whole);
	assert_null(restic_cache_snapshot(&engine, id, "00000000"));
}

/* Starts a backup, and waits for its lock, which it holds until `input` ends. */
static struct restic *wait_for_backup(int input)
{
	size_t before = count("repository/locks/*");
	struct restic *backup = start(
		(struct restic_command){.op = RESTIC_BACKUP, .file = "stdin", .input_fd = &input});

	while (count("repository/locks/*[0-9a-f]") == before || count("repository/locks/*-tmp-*")) {
		(void)uv_run(&loop, UV_RUN_NOWAIT);
		(void)usleep(10000);
	}
	return backup;
}

static void test_a_live_lock_stays_and_is_waited_for(void **state)
{
	int ends[2];

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	wait_for_backup(ends[0]);
	assert_ok(timers_configure("restic-lock=1500ms", &err), &err);
	waits = 0;
	assert_int_equal(RUN(.op = RESTIC_PRUNE), -EBUSY);
	assert_contains(err.msg, "is already locked by PID");
	assert_int_equal(count("repository/locks/*"), 1);
	assert_ok(timers_configure("", &err), &err);
	assert_ok(RUN(.op = RESTIC_SNAPSHOTS), &err);
	assert_int_equal(write(ends[1], "x", 1), 1);
	close(ends[0]);
	close(ends[1]);
	assert_ok(finish(), &err);
}

static void test_the_lock_of_a_killed_daemon_is_removed_at_once(void **state)
{
	int ends[2];
	pid_t daemon;

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	daemon = fork();
	if (daemon == 0 && uv_loop_init(&loop) == 0) {
		wait_for_backup(ends[0]);
		(void)raise(SIGKILL);
	}
	assert_int_equal(waitpid(daemon, NULL, 0), daemon);
	assert_int_equal(count("repository/locks/*"), 1);
	waits = 0;
	assert_ok(RUN(.op = RESTIC_CHECK, .lock = true), &err);
	assert_int_equal(waits, 0);
	assert_int_equal(count("repository/locks/*"), 0);
	close(ends[0]);
	close(ends[1]);
}

/* Another node could not remove it, so it would block checks and retention for 30 minutes. */
static void test_a_cancelled_command_leaves_no_lock(void **state)
{
	int ends[2];

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	engine_restic_cancel(wait_for_backup(ends[0]));
	assert_int_equal(finish(), -ECANCELED);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(count("repository/locks/*"), 0);
	close(ends[0]);
	close(ends[1]);
}

static void test_the_cache_is_limited_and_only_for_one_repository(void **state)
{
	auto_free char *big = xasprintf("restic/%s/big", id);

	assert_ok(RUN(.op = RESTIC_SNAPSHOTS), &err);
	assert_int_equal(mkdir(in_dir("restic/former"), 0700), 0);
	file_put(big, "", 0600);
	assert_ok(RUN(.op = RESTIC_VERSION), &err);
	assert_int_equal(count("restic/*"), 1);
	assert_int_equal(count(big), 1);
	assert_int_equal(truncate(in_dir(big), LIMIT_RESTIC_CACHE + 1), 0);
	assert_ok(RUN(.op = RESTIC_VERSION), &err);
	assert_int_equal(count(big), 0);
}

static void test_only_the_damaged_files_of_the_cache_are_removed(void **state)
{
	auto_free char *indexes = xasprintf("restic/%s/index/*/*", id);
	glob_t found = {0};

	assert_ok(RUN(.op = RESTIC_BACKUP, .file = "stdin", .input = BYTES("one")), &err);
	assert_ok(RUN(.op = RESTIC_BACKUP, .file = "stdin", .input = BYTES("two")), &err);
	assert_int_equal(glob(in_dir(indexes), 0, NULL, &found), 0);
	assert_true(found.gl_pathc > 1);
	assert_int_equal(truncate(found.gl_pathv[0], 50), 0);
	assert_ok(RUN(.op = RESTIC_VERSION), &err);
	assert_int_equal(access(found.gl_pathv[0], F_OK), -1);
	assert_int_equal(count(indexes), found.gl_pathc - 1);
	globfree(&found);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_failures_are_told_apart),
		TEST(test_a_second_password_reads_what_the_first_has_saved),
		TEST(test_only_an_abbreviated_snapshot_id_needs_the_cache),
		TEST(test_a_live_lock_stays_and_is_waited_for),
		TEST(test_the_lock_of_a_killed_daemon_is_removed_at_once),
		TEST(test_a_cancelled_command_leaves_no_lock),
		TEST(test_the_cache_is_limited_and_only_for_one_repository),
		TEST(test_only_the_damaged_files_of_the_cache_are_removed),
	};

	return is_privileged() ? RUN_TESTS_WITH(tests, setup, rig_teardown)
			       : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
