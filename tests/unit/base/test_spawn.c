/*
 * Tests of base/spawn.h: what a program inherits, how failures are reported, and the limits of a
 * run.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/file.h"
#include "base/spawn.h"
#include "unit/test.h"

#define HANG_MS 60000
#define ARGV(...) ((const char *[]){__VA_ARGS__, NULL})
#define SHELL(script) \
	.argv = ARGV("sh", "-c", script), .stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_KEEP}

static void assert_prints(const struct spawn *s, const char *wanted)
{
	auto_buf output = BUF_INIT(4096);

	assert_int_equal(spawn_run(s, HANG_MS, &output, NULL), 0);
	assert_string_equal(buf_text(&output), wanted);
}

static void assert_no_child(void)
{
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
	assert_int_equal(errno, ECHILD);
}

static void a_program_gets_its_input_directory_and_environment(void **state)
{
	auto_close int input = spawn_input("text ", 5);
	struct spawn s = {SHELL("cat; echo $A$HOME $(pwd)"), .envp = ARGV("A=b"), .dir = "/dev"};

	s.stdio[STDIN_FILENO] = input;
	assert_prints(&s, "text b /dev\n");
}

static void other_descriptors_are_inherited_only_on_request(void **state)
{
	auto_close int leaked = fcntl(STDERR_FILENO, F_DUPFD, 100);
	struct spawn s = {SHELL("test -e /proc/$$/fd/100 && echo open || echo closed")};

	assert_int_equal(leaked, 100);
	assert_prints(&s, "closed\n");
	s.flags = SPAWN_INHERIT;
	assert_prints(&s, "open\n");
}

static void descriptors_may_swap_their_numbers(void **state)
{
	auto_close int a = spawn_input("a", 1), b = spawn_input("b", 1);
	auto_close int shell = open("/bin/sh", O_PATH | O_CLOEXEC);
	const struct spawn s = {SHELL("cat <&3; cat <&4; test ! -e /proc/$$/fd/5"),
				.program_fd = &shell, .extra = {b, a}, .n_extra = 2};

	assert_prints(&s, "ba");
}

/* Returns the set of signals on a line of the program's /proc/self/status. */
static uint64_t signals_of(unsigned flags, uint64_t ignored, const char *name)
{
	const struct spawn s = {.argv = ARGV("cat", "/proc/self/status"),
				.stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_KEEP},
				.flags = flags,
				.ignored_signals = ignored};
	auto_buf output = BUF_INIT(65536);
	const char *line;

	assert_int_equal(spawn_run(&s, HANG_MS, &output, NULL), 0);
	line = strstr(buf_text(&output), name);
	return line ? strtoull(line + strlen(name), NULL, 16) : UINT64_MAX;
}

static void signals_are_reset_inherited_or_blocked(void **state)
{
	const uint64_t usr1 = SPAWN_SIGNAL(SIGUSR1), usr2 = SPAWN_SIGNAL(SIGUSR2);
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGUSR2);
	assert_int_equal(sigprocmask(SIG_SETMASK, &set, &set), 0);
	(void)signal(SIGUSR1, SIG_IGN);
	assert_int_equal(signals_of(0, 0, "SigIgn:"), 0);
	assert_int_equal(signals_of(0, 0, "SigBlk:"), 0);
	assert_int_equal(signals_of(0, usr2, "SigIgn:"), usr2);
	assert_int_equal(signals_of(SPAWN_INHERIT, 0, "SigIgn:") & (usr1 | usr2), usr1);
	assert_int_equal(signals_of(SPAWN_INHERIT, 0, "SigBlk:"), usr2);
	assert_true(signals_of(SPAWN_BLOCK_SIGNALS, 0, "SigBlk:") & SPAWN_SIGNAL(SIGINT));
	(void)signal(SIGUSR1, SIG_DFL);
	assert_int_equal(sigprocmask(SIG_SETMASK, &set, NULL), 0);
}

static void a_failed_start_returns_its_errno_and_leaves_no_child(void **state)
{
	struct spawn s = {SHELL("true"), .path = "no-such-program"};

	assert_int_equal(spawn_start(&s, NULL), -ENOENT);
	s.path = "/dev/null";
	assert_int_equal(spawn_start(&s, NULL), -EACCES);
	s.path = NULL;
	s.dir = "/dev/null";
	assert_int_equal(spawn_start(&s, NULL), -ENOTDIR);
	assert_no_child();
}

static void excess_output_kills_and_excess_errors_are_dropped(void **state)
{
	auto_buf output = BUF_INIT(3), errors = BUF_INIT(3);
	int status = spawn_run(&(struct spawn){SHELL("echo abcdef >&2; exit 7")}, HANG_MS, NULL,
			       &errors);

	assert_int_equal(spawn_exit_code(status), 7);
	assert_string_equal(buf_text(&errors), "abc");
	assert_int_equal(spawn_run(&(struct spawn){SHELL("exec yes")}, HANG_MS, &output, NULL),
			 -EMSGSIZE);
	assert_string_equal(buf_text(&output), "y\ny");
	assert_no_child();
}

static void a_timeout_kills_the_process_group(void **state)
{
	struct spawn s = {SHELL("sleep 1000 & echo; wait"), .flags = SPAWN_SET_GROUP};
	auto_close int socket = -1;
	pid_t pid = 0;
	char byte;

	socket = spawn_connect(&s, &pid);
	assert_int_equal(read(socket, &byte, 1), 1);
	assert_int_equal(spawn_wait(pid, 1), -ETIMEDOUT);
	assert_int_equal(read(socket, &byte, 1), 0); /* sleep has the socket too */
	assert_no_child();
}

static void a_background_process_does_not_prolong_a_run(void **state)
{
	struct spawn s = {SHELL("cat <&3 & echo done"), .n_extra = 1};
	int ends[2];

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	s.extra[0] = ends[0];
	assert_prints(&s, "done\n");
	close(ends[0]);
	close(ends[1]);
}

/* Returns the signal that ends a process which calls `waits` on a thread that must not wait. */
static int signal_after(void (*waits)(void))
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		(void)prctl(PR_SET_DUMPABLE, 0);
		(void)signal(SIGABRT, SIG_DFL);
		(void)close(STDERR_FILENO);
		spawn_waits_forbidden = true;
		waits();
		_exit(0);
	}
	status = spawn_wait(pid, HANG_MS);
	return WIFSIGNALED(status) ? WTERMSIG(status) : 0;
}

static void true_run(void)
{
	(void)spawn_run(&(struct spawn){SHELL("true")}, HANG_MS, NULL, NULL);
}

static void true_wait(void)
{
	(void)spawn_wait(spawn_start(&(struct spawn){SHELL("true")}, NULL), HANG_MS);
}

static void missing_start(void)
{
	(void)spawn_start(&(struct spawn){.argv = ARGV("/missing")}, NULL);
}

static void a_forbidden_wait_aborts_but_a_failed_start_does_not(void **state)
{
	assert_int_equal(signal_after(true_run), SIGABRT);
	assert_int_equal(signal_after(true_wait), SIGABRT);
	assert_int_equal(signal_after(missing_start), 0);
}

static void another_thread_reaps_if_waits_are_forbidden(void **state)
{
	pid_t pid = 0;
	int input = spawn_connect(&(struct spawn){SHELL("read line")}, &pid);

	spawn_waits_forbidden = true;
	spawn_reap(pid, HANG_MS);
	spawn_waits_forbidden = false;
	assert_int_equal(kill(pid, 0), 0);
	close(input);
	for (int ms = 0; ms < HANG_MS && kill(pid, 0) == 0; ms++)
		(void)poll(NULL, 0, 1);
	assert_no_child();
}

static void only_executable_files_with_absolute_paths_are_found(void **state)
{
	auto_free char *shell = spawn_find("sh");

	assert_true(shell && shell[0] == '/');
	assert_null(spawn_find("no-such-program"));
	assert_null(spawn_find("/bin"));
	assert_null(spawn_find("bin/sh"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_program_gets_its_input_directory_and_environment),
		TEST(other_descriptors_are_inherited_only_on_request),
		TEST(descriptors_may_swap_their_numbers),
		TEST(signals_are_reset_inherited_or_blocked),
		TEST(a_failed_start_returns_its_errno_and_leaves_no_child),
		TEST(excess_output_kills_and_excess_errors_are_dropped),
		TEST(a_timeout_kills_the_process_group),
		TEST(a_background_process_does_not_prolong_a_run),
		TEST(a_forbidden_wait_aborts_but_a_failed_start_does_not),
		TEST(another_thread_reaps_if_waits_are_forbidden),
		TEST(only_executable_files_with_absolute_paths_are_found),
	};

	return RUN_TESTS(tests);
}
