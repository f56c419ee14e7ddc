/*
 * Running a function in a child process with a CPU time limit.
 *
 * The child writes its return code to a pipe, followed by its output or error message. A child that
 * was killed writes nothing. See cpu_limit.h.
 */
#include "runtime/container/process/cpu_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "base/spawn.h"

static _Noreturn void child_run(cpu_limit_cb *work, const void *arg, unsigned int seconds,
				size_t max, int out)
{
	/* With equal soft and hard limits, the kernel sends SIGKILL and no core is dumped. */
	const struct rlimit limit = {seconds, seconds};
	struct buf content = BUF_INIT(max);
	struct err e = ERR_INIT;
	const char *text;
	int rc = -EIO;

	/* Close inherited descriptors, so that the child keeps no lock or connection open. */
	if (out > STDERR_FILENO + 1)
		(void)syscall(SYS_close_range, STDERR_FILENO + 1, out - 1, 0);
	(void)syscall(SYS_close_range, out + 1, ~0U, 0);
	if (setrlimit(RLIMIT_CPU, &limit) == 0)
		rc = work(arg, &content, &e);
	text = rc < 0 ? err_text(&e) : buf_text(&content);
	if (file_write_fd(out, &rc, sizeof rc) == 0)
		(void)file_write_fd(out, text, rc < 0 ? strlen(text) : content.len);
	_exit(0);
}

static int result_parse(const struct buf *result, struct buf *ret, struct err *e)
{
	int rc;

	if (result->len < sizeof rc)
		return err_set(e, -ETIME, "the child process timed out");
	memcpy(&rc, result->p, sizeof rc);
	if (rc < 0)
		return err_set(e, rc, "%s", result->p + sizeof rc);
	return buf_add(ret, result->p + sizeof rc, result->len - sizeof rc) < 0
		       ? err_set(e, -EMSGSIZE, "the child process returned too much data")
		       : rc;
}

int cpu_limit_run(cpu_limit_cb *work, const void *arg, unsigned int seconds, struct buf *ret,
		  struct err *e)
{
	auto_buf result = BUF_INIT(ret->max + ERR_MSG_MAX + sizeof(int));
	int ends[2], rc;
	pid_t child;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_sys(e, "cannot create a pipe");
	child = fork();
	if (child == 0)
		child_run(work, arg, seconds, ret->max, ends[1]);
	close(ends[1]);
	if (child < 0) {
		close(ends[0]);
		return err_sys(e, "cannot start a process");
	}
	rc = file_read_fd(ends[0], &result);
	close(ends[0]);
	(void)spawn_wait(child, SPAWN_NO_TIMEOUT);
	return rc < 0 ? err_code(e, rc, "cannot read the result of the child process")
		      : result_parse(&result, ret, e);
}
