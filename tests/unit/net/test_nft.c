/*
 * Running the nft program: its results, its environment, and each way in which it can fail.
 */
#include "unit/net/world.h"

#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <sys/file.h>

#include "base/limits/network/nft.h"
#include "base/timers.h"
#include "net/firewall/nft.h"

#define WAITERS 4

static char *real_nft, *real_path;

/* Puts a shell script in the place of nft. It runs in world_dir, and $nft is the real program. */
static void nft_replace(const char *commands)
{
	auto_free char *path = xasprintf("%s/nft", world_dir);
	auto_free char *text =
		xasprintf("#!/bin/sh\ncd %s\nnft=%s\n%s\n", world_dir, real_nft, commands);

	assert_int_equal(file_write_unsynced(AT_FDCWD, path, text, strlen(text), 0755), 0);
}

static int reset(void **state)
{
	auto_free char *path = xasprintf("%s:%s", world_dir, real_path);
	auto_close int netns = world_netns();

	world_visit(netns);
	setenv("PATH", path, 1);
	world_run(netns, "rm -f %s/*", world_dir);
	return timers_configure(NULL, NULL);
}

static void assert_run_fails(const char *script, int code, const char *message)
{
	struct err e = ERR_INIT;

	assert_int_equal(nft_run(script, &e), code);
	if (!strstr(e.msg, message))
		fail_msg("\"%s\" is not in: %s", message, e.msg);
}

static void assert_fault(int code, const char *message)
{
	const unsigned before = nft_faults();

	assert_run_fails("add table ip t\n", code, message);
	assert_int_equal(nft_faults(), before + 1);
}

static bool has_table(const char *name)
{
	auto_close int netns = world_self();

	return world_try(netns, "%s list table ip %s >/dev/null 2>&1", real_nft, name) == 0;
}

/* Returns a script of `bytes` bytes that ends with `command`. The caller frees it. */
static char *padded(const char *command, size_t bytes)
{
	return xasprintf("%*s", (int)bytes, command);
}

/* Waits until a replacement of nft has written its process ID to the file "pid". */
static pid_t wait_for_pid(void)
{
	auto_close int netns = world_self();
	auto_free char *text = world_out(
		netns, "timeout 60 sh -c 'until cat %s/pid 2>/dev/null | grep .; do :; done'",
		world_dir);

	assert_true(*text);
	return (pid_t)strtol(text, NULL, 10);
}

static void wait_until_reaped(pid_t pid)
{
	const uint64_t end = clock_mono_ms() + TEST_DEADLINE_MS;

	while (kill(pid, 0) == 0) {
		assert_true(clock_mono_ms() < end);
		(void)poll(NULL, 0, 5);
	}
}

static void a_script_runs_in_the_namespace_of_the_thread(void **state)
{
	auto_close int home = world_self(), other = world_netns();
	auto_buf listing = BUF_INIT(1000);
	struct err e = ERR_INIT;

	world_visit(other);
	assert_ok(nft_run("add table ip t\n", &e), &e);
	assert_ok(nft_request("list tables\n", 0, &listing, &e), &e);
	assert_string_equal(buf_text(&listing), "table ip t\n");
	world_visit(home);
	assert_false(has_table("t"));
}

static void a_refused_script_changes_nothing_and_is_no_fault(void **state)
{
	const unsigned before = nft_faults();

	assert_run_fails("add table ip t\ndelete table ip u\n", -ENOENT, "No such file");
	assert_run_fails("add table ip t\ncreate table ip t\n", -EEXIST, "File exists");
	assert_run_fails("add table ip t\nnonsense\n", -EIO,
			 "cannot change the nftables rules: syntax error");
	assert_false(has_table("t"));
	assert_int_equal(nft_faults(), before);
}

static void a_script_with_very_many_errors_is_refused_with_its_cause(void **state)
{
	auto_buf script = BUF_INIT(LIMIT_NFT_ERRORS * 2);

	for (unsigned i = 0; script.len < LIMIT_NFT_ERRORS; i++)
		buf_addf(&script, "delete table ip a_table_that_does_not_exist_%u\n", i);
	assert_run_fails(buf_text(&script), -ENOENT, "No such file");
}

static void nft_inherits_no_descriptor_variable_or_further_capability(void **state)
{
	auto_close int inheritable = fcntl(STDERR_FILENO, F_DUPFD, 100);
	auto_buf report = BUF_INIT(1000);
	struct err e = ERR_INIT;

	assert_true(inheritable >= 0);
	nft_replace("grep -E '^(CapPrm|CapEff|NoNewPrivs)' /proc/$$/status\n"
		    "tr '\\0' '\\n' </proc/$$/environ\n"
		    "exec ls /proc/self/fd");
	assert_ok(nft_request("", 0, &report, &e), &e);
	assert_string_equal(buf_text(&report), "CapPrm:\t0000000000001000\n"
					       "CapEff:\t0000000000001000\n"
					       "NoNewPrivs:\t1\nLC_ALL=C\n"
					       "0\n1\n2\n3\n"); /* ls opens the last one */
}

static void nft_runs_although_standard_input_is_closed(void **state)
{
	auto_close int saved = dup(STDIN_FILENO);
	struct err e = ERR_INIT;
	auto_buf listing = BUF_INIT(1000);
	int rc;

	nft_replace("cat");
	close(STDIN_FILENO);
	rc = nft_request("the script", 0, &listing, &e);
	dup2(saved, STDIN_FILENO);
	assert_ok(rc, &e);
	assert_string_equal(buf_text(&listing), "the script");
}

static void nft_is_found_without_path_and_its_absence_is_named(void **state)
{
	struct err e = ERR_INIT;
	auto_free char *found = NULL;

	setenv("PATH", ":.:/nowhere", 1);
	assert_ok(nft_run("add table ip t\n", &e), &e);
	found = nft_program();
	assert_int_equal(mount("/dev/null", found, NULL, MS_BIND, NULL), 0);
	assert_fault(-ENOPKG, "install the package nftables");
	assert_null(nft_program());
	assert_int_equal(umount(found), 0);
}

/* Callers take -ENOENT for a rule that is already gone. */
static void a_broken_installation_is_not_taken_for_a_missing_rule(void **state)
{
	auto_free char *path = xasprintf("%s/nft", world_dir);
	const char text[] = "#!/no/such/interpreter\n";

	assert_int_equal(file_write_unsynced(AT_FDCWD, path, text, strlen(text), 0755), 0);
	assert_fault(-ENOPKG, "/nft: No such file or directory");
	nft_replace("echo 'libmnl.so.0: No such file or directory' >&2; exit 127");
	assert_fault(-EIO, "nft exited with status 127: libmnl.so.0: No such file");
	nft_replace("echo 'Error: Could not open file: No such file or directory' >&2; exit 1");
	assert_fault(-EIO, "Could not open file");
}

static void a_crash_or_a_kill_is_reported(void **state)
{
	nft_replace("ulimit -c 0; exec env --default-signal sh -c 'kill -SEGV $$'");
	assert_fault(-EIO, "nft was ended by signal 11 (Segmentation fault)");
	nft_replace("kill -KILL $$");
	assert_fault(-EIO, "nft was ended by signal 9 (Killed)");
}

static void a_flood_of_output_ends_the_run(void **state)
{
	auto_buf listing = BUF_INIT(100000);
	struct err e = ERR_INIT;

	nft_replace("exec yes >&2");
	assert_fault(-EIO, "nft printed more than 65536 bytes of messages: y");
	nft_replace("echo $$ >pid; exec yes");
	assert_int_equal(nft_request("list ruleset\n", 0, &listing, &e), -EMSGSIZE);
	wait_until_reaped(wait_for_pid());
	assert_int_equal(timers_configure("nft=100ms", NULL), 0);
	assert_fault(-ETIMEDOUT, "did not finish");
}

static void a_hung_nft_is_killed_and_a_larger_script_has_more_time(void **state)
{
	auto_free char *large = padded("\n", LIMIT_NFT_RUN_BYTES);

	nft_replace("exec sleep 1000 >&- 2>&-");
	assert_int_equal(timers_configure("nft=100ms", NULL), 0);
	assert_fault(-ETIMEDOUT, "nft did not finish within 100ms, and was killed");
	assert_run_fails(large, -ETIMEDOUT, "within 200ms");
	for (uint64_t end = clock_mono_ms() + TEST_DEADLINE_MS;
	     waitid(P_ALL, 0, &(siginfo_t){0}, WEXITED | WNOHANG | WNOWAIT) == 0;) {
		assert_true(clock_mono_ms() < end);
		(void)poll(NULL, 0, 5);
	}
}

static void *waiter_run(void *arg)
{
	(void)nft_run("add table ip t\n", arg);
	return NULL;
}

static void callers_that_wait_for_a_hung_nft_fail_with_it(void **state)
{
	struct err errors[WAITERS] = {0};
	pthread_t threads[WAITERS];
	unsigned spared = 0;

	nft_replace("exec sleep 1000");
	assert_int_equal(timers_configure("nft=1s", NULL), 0);
	for (size_t i = 0; i < WAITERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, waiter_run, &errors[i]), 0);
	for (size_t i = 0; i < WAITERS; i++) {
		pthread_join(threads[i], NULL);
		assert_int_equal(errors[i].code, -ETIMEDOUT);
		spared += strstr(errors[i].msg, "an earlier transaction") != NULL;
	}
	assert_true(spared > 0);
	assert_int_equal(timers_configure(NULL, NULL), 0);
	nft_replace("exec $nft \"$@\"");
	assert_ok(nft_run("add table ip t\n", errors), errors);
}

/* Here nft cannot exit, because it prints to a full pipe after the commit. */
static void the_commit_of_a_small_script_ends_the_wait(void **state)
{
	auto_free char *small = padded("add table ip t\n", LIMIT_NFT_NOTIFIED);
	auto_free char *large = padded("add table ip u\n", LIMIT_NFT_NOTIFIED + 1);
	auto_free char *path = xasprintf("%s/full", world_dir);
	auto_close int full = mkfifo(path, 0600) < 0 ? -1 : open(path, O_RDWR | O_NONBLOCK);
	struct err e = ERR_INIT;

	while (write(full, small, PIPE_BUF) > 0)
		;
	nft_replace("echo $$ >pid; exec $nft --echo \"$@\" >full");
	assert_ok(nft_run(small, &e), &e);
	assert_true(has_table("t"));
	wait_until_reaped(wait_for_pid());
	assert_int_equal(timers_configure("nft=500ms", NULL), 0);
	assert_run_fails(large, -ETIMEDOUT, "did not finish");
}

static void the_commit_of_another_process_is_not_taken_for_success(void **state)
{
	nft_replace("$nft add table ip other; $nft \"$@\"");
	assert_run_fails("delete table ip t\n", -ENOENT, "No such file");
}

static void nft_holds_the_lock_and_dies_with_its_parent(void **state)
{
	auto_free char *path = xasprintf("%s/lock", world_dir);
	auto_close int next = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	pid_t parent, helper;

	/* The background process stands for an nft that is still inside the kernel. */
	nft_replace("sleep 1000 & echo $! >pid; exec sleep 1000");
	parent = fork();
	if (parent == 0) {
		int lock = open(path, O_RDWR | O_CLOEXEC);

		nft_lock_share(flock(lock, LOCK_EX) < 0 ? -1 : lock);
		_exit(nft_run("add table ip t\n", NULL) < 0);
	}
	helper = wait_for_pid();
	assert_int_equal(kill(parent, SIGKILL), 0);
	assert_int_equal(waitpid(parent, NULL, 0), parent);
	assert_int_equal(file_wait_lock(next, 50), -EWOULDBLOCK);
	assert_int_equal(kill(helper, SIGKILL), 0);
	assert_int_equal(file_wait_lock(next, TEST_DEADLINE_MS), 0);
}

static uint32_t port_of_a_run(void)
{
	nft_replace("echo $$ >pid");
	assert_int_equal(nft_run("", NULL), 0);
	return (uint32_t)wait_for_pid();
}

static void runs_add(unsigned count)
{
	auto_close int netns = world_self();

	world_run(netns, "ln -sf /bin/true %s/nft", world_dir);
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(nft_run("", NULL), 0);
}

/* Process IDs are reused, so a later program must not be taken for one of our runs. */
static void a_commit_is_recognised_once_and_only_while_it_is_recent(void **state)
{
	const uint64_t before = clock_mono_ms();
	const uint32_t oldest = port_of_a_run(), second = port_of_a_run();
	const uint32_t third = port_of_a_run();
	const uint64_t now = clock_mono_ms();

	assert_false(nft_commit_is_own(third, now + LIMIT_NFT_REMEMBERED_MS));
	assert_true(nft_commit_is_own(third, before));
	assert_false(nft_commit_is_own(third, before));
	runs_add(LIMIT_NFT_REMEMBERED - 2);
	assert_false(nft_commit_is_own(oldest, before));
	assert_true(nft_commit_is_own(second, before));
}

static void missing_privileges_and_a_kernel_without_nftables_are_named(void **state)
{
	nft_replace("exec unshare --user $nft \"$@\"");
	assert_run_fails("add table ip t\n", -EPERM, "Operation not permitted");
	nft_replace(
		"echo 'Unable to initialize Netlink socket: Protocol not supported' >&2; exit 3");
	assert_run_fails("add table ip t\n", -EOPNOTSUPP, "the kernel does not support nftables");
}

#define CASE(fn) cmocka_unit_test_setup(fn, reset)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_script_runs_in_the_namespace_of_the_thread),
		CASE(a_refused_script_changes_nothing_and_is_no_fault),
		CASE(a_script_with_very_many_errors_is_refused_with_its_cause),
		CASE(nft_inherits_no_descriptor_variable_or_further_capability),
		CASE(nft_runs_although_standard_input_is_closed),
		CASE(nft_is_found_without_path_and_its_absence_is_named),
		CASE(a_broken_installation_is_not_taken_for_a_missing_rule),
		CASE(a_crash_or_a_kill_is_reported),
		CASE(a_flood_of_output_ends_the_run),
		CASE(a_hung_nft_is_killed_and_a_larger_script_has_more_time),
		CASE(callers_that_wait_for_a_hung_nft_fail_with_it),
		CASE(the_commit_of_a_small_script_ends_the_wait),
		CASE(the_commit_of_another_process_is_not_taken_for_success),
		CASE(nft_holds_the_lock_and_dies_with_its_parent),
		CASE(a_commit_is_recognised_once_and_only_while_it_is_recent),
		CASE(missing_privileges_and_a_kernel_without_nftables_are_named),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	real_nft = nft_program();
	real_path = xstrdup(str_or_empty(getenv("PATH")));
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
