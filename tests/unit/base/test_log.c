/*
 * Tests of base/log.h: each entry is one quoted line of limited length, whatever it contains.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/limits/daemon.h"
#include "base/log.h"
#include "base/mem.h"

/* Logs `n` copies of `c` and captures standard error in `ret`. Returns the captured length. */
static size_t logged(char c, size_t n, char *ret, size_t size)
{
	auto_free char *text = xmalloc(n + 1);
	int pipes[2], before = dup(STDERR_FILENO);
	ssize_t got;

	memset(text, c, n);
	text[n] = '\0';
	assert_int_equal(pipe2(pipes, O_CLOEXEC), 0);
	assert_true(dup2(pipes[1], STDERR_FILENO) >= 0);
	log_line(LOG_LEVEL_ERROR, "%s", text);
	assert_true(dup2(before, STDERR_FILENO) >= 0);
	close(before);
	close(pipes[1]);
	got = read(pipes[0], ret, size);
	close(pipes[0]);
	assert_true(got > 0);
	return (size_t)got;
}

static void a_line_is_bounded(void **state)
{
	static const char chars[] = {'x', '"', '\\', '\n', '\t'};
	char line[4 * LIMIT_LOG_LINE];
	size_t n, kept = 0;

	(void)state;
	for (size_t i = 0; i < sizeof chars; i++) {
		size_t escapes = 0;

		n = logged(chars[i], 3 * LIMIT_LOG_LINE, line, sizeof line);
		assert_in_range(n, LIMIT_LOG_LINE, LIMIT_LOG_LINE + 128);
		assert_memory_equal(line + n - 2, "\"\n", 2);
		assert_ptr_equal(memchr(line, '\n', n), line + n - 1);
		/*
		 * Truncation must not split an escape sequence, which would escape the closing
		 * quote.
		 */
		for (size_t at = n - 3; line[at] == '\\'; at--)
			escapes++;
		assert_int_equal(escapes % 2, 0);
	}
	/* A message that just fits is not truncated. */
	n = logged('#', LIMIT_LOG_LINE - 1, line, sizeof line);
	for (size_t i = 0; i < n; i++)
		kept += line[i] == '#';
	assert_int_equal(kept, LIMIT_LOG_LINE - 1);
}

static void lost_lines_are_counted(void **state)
{
	char dir[] = "/tmp/shoal-test-log-XXXXXX", path[64], text[16384];
	int before = dup(STDERR_FILENO), fd;
	ssize_t n;

	assert_non_null(mkdtemp(dir));
	(void)snprintf(path, sizeof path, "%s/log", dir);
	if (unshare(CLONE_NEWNS) < 0)
		skip_because(NEEDS_PRIVILEGES);
	assert_int_equal(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(mount("tmpfs", dir, "tmpfs", 0, "size=8k"), 0);
	fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	assert_true(fd >= 0 && dup2(fd, STDERR_FILENO) >= 0);
	for (int i = 0; i < 5; i++)
		log_error("%03d %02000d", i, 0);
	for (int i = 0; i < 3; i++)
		log_error("short");
	assert_int_equal(mount("tmpfs", dir, "tmpfs", MS_REMOUNT, "size=64k"), 0);
	log_error("room again");
	log_error("as ever");
	assert_true(dup2(before, STDERR_FILENO) >= 0);
	n = pread(fd, text, sizeof text - 1, 0);
	assert_true(n > 8192);
	text[n] = '\0';
	/* Three lines are complete and the fourth is cut off. Five count as lost, including it. */
	assert_non_null(strstr(text, "\"003 000"));
	assert_null(strstr(text, "short"));
	assert_non_null(strstr(text, "0\ntime="));
	assert_non_null(strstr(text, "msg=\"5 lines are missing here"));
	assert_non_null(strstr(text, "msg=\"room again\"\ntime="));
	assert_string_equal(strstr(text, "msg=\"as ever"), "msg=\"as ever\"\n");
	close(before);
	close(fd);
	assert_int_equal(umount(dir), 0);
	assert_int_equal(rmdir(dir), 0);
}

/* Arguments of disabled levels are not evaluated, so detailed debug logging is free. */
static void a_line_that_is_dropped_costs_nothing(void **state)
{
	enum log_level before = log_get_level();
	int looked = 0;

	(void)state;
	log_set_level(LOG_LEVEL_INFO);
	log_debug("%d", ++looked);
	assert_int_equal(looked, 0);
	log_set_level(LOG_LEVEL_DEBUG);
	log_debug("%d", ++looked);
	assert_int_equal(looked, 1);
	log_set_level(before);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(a_line_is_bounded), TEST(lost_lines_are_counted),
					   TEST(a_line_that_is_dropped_costs_nothing)};

	return RUN_TESTS(tests);
}
