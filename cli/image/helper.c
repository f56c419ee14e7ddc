/*
 * Docker credential helpers. See helper.h.
 */
#include "cli/image/helper.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/pull.h"
#include "base/mem.h"

#define NOT_FOUND "credentials not found" /* all helpers use this wording */
#define CHECK_MS 5                        /* between two checks whether the helper has exited */

extern char **environ;

/* Returns a memfd that contains `text`, positioned at its start. */
static int input_make(const char *text, struct err *e)
{
	int fd = memfd_create("credentials", MFD_CLOEXEC);

	if (fd < 0 || file_write_fd(fd, text, strlen(text)) < 0 || lseek(fd, 0, SEEK_SET) < 0) {
		fd_close_at(&fd);
		return err_sys(e, "cannot pass input to the credential helper");
	}
	return fd;
}

/* Wipes the memfd, so that no secret remains in freed pages. */
static void input_burn(int fd, size_t n)
{
	void *p = n ? mmap(NULL, n, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;

	if (p == MAP_FAILED)
		return;
	explicit_bzero(p, n);
	(void)munmap(p, n);
}

static int helper_spawn(const char *program, const char *what, int in, int out, pid_t *ret)
{
	char *const argv[] = {(char *)(uintptr_t)program, (char *)(uintptr_t)what, NULL};
	posix_spawn_file_actions_t files;
	int rc;

	(void)posix_spawn_file_actions_init(&files);
	(void)posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
	(void)posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
	rc = posix_spawnp(ret, program, &files, NULL, argv, environ);
	(void)posix_spawn_file_actions_destroy(&files);
	return -rc;
}

/* Appends the output that is available, and closes `*out` at its end. */
static int helper_read(int *out, struct buf *ret)
{
	char piece[4096];
	ssize_t n = -1;
	int rc = 0;

	while (rc == 0 && *out >= 0 && (n = read(*out, piece, sizeof piece)) > 0)
		rc = buf_add(ret, piece, (size_t)n);
	explicit_bzero(piece, sizeof piece);
	if (n == 0)
		fd_close_at(out);
	return rc;
}

/*
 * Collects the helper's output until it exits, and reaps it. The end of the output is not awaited,
 * because an agent that the helper has started may keep the pipe open. At a terminal, the helper
 * may be asking for a passphrase and the user can interrupt it, so it has no time limit.
 */
static int helper_wait(pid_t pid, int *out, struct buf *ret, int *ret_status)
{
	uint64_t deadline_ms =
		isatty(STDIN_FILENO) ? UINT64_MAX
				     : clock_mono_ms() + (uint64_t)LIMIT_CREDENTIAL_HELPER_S * 1000;
	int rc = fcntl(*out, F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;

	while (rc == 0) {
		bool exited = waitpid(pid, ret_status, WNOHANG) != 0;

		rc = helper_read(out, ret);
		if (exited)
			return rc;
		if (clock_mono_ms() >= deadline_ms)
			rc = -ETIMEDOUT;
		(void)poll(&(struct pollfd){.fd = *out, .events = POLLIN}, 1, CHECK_MS);
	}
	(void)kill(pid, SIGKILL);
	(void)waitpid(pid, NULL, 0);
	return rc;
}

/* Waits for the helper, and turns its failure into an error. */
static int helper_finish(const char *command, pid_t pid, int *out, struct buf *ret, struct err *e)
{
	int status = 0, rc = helper_wait(pid, out, ret, &status);
	const char *text = buf_text(ret);
	int n = 0;

	if (rc == -ETIMEDOUT)
		return err_set(e, rc,
			       "%s did not finish within %d seconds: check that its credential "
			       "store is unlocked",
			       command, LIMIT_CREDENTIAL_HELPER_S);
	if (rc < 0)
		return err_code(e, rc, "cannot read the output of %s", command);
	if (status == 0)
		return 0;
	if (strstr(text, NOT_FOUND))
		return -ENOENT;
	/* Show the first line up to a control character, unless it may hold the credentials. */
	while (n < 200 && (unsigned char)text[n] >= ' ' && text[n] != 0x7f &&
	       !strcasestr(text, "\"Secret\""))
		n++;
	if (n > 0)
		return err_set(e, -EREMOTEIO, "%s failed: %.*s", command, n, text);
	return err_set(e, -EREMOTEIO, "%s failed: %s %d", command,
		       WIFEXITED(status) ? "exit status" : "signal",
		       WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
}

int helper_request(const char *name, const char *what, const char *input, struct buf *ret,
		   struct err *e)
{
	auto_free char *program = xasprintf("docker-credential-%s", name);
	auto_free char *command = xasprintf("%s %s", program, what);
	auto_close int in = input_make(input, e);
	int out[2], rc;
	pid_t pid;

	if (in < 0)
		return in;
	if (pipe2(out, O_CLOEXEC) < 0)
		return err_sys(e, "cannot create a pipe for %s", program);
	rc = helper_spawn(program, what, in, out[1], &pid);
	fd_close_at(&out[1]);
	if (rc < 0)
		rc = err_set(e, -ENOEXEC,
			     "cannot run %s, the credential helper set in docker's config.json: %s",
			     program, strerror(-rc));
	else
		rc = helper_finish(command, pid, &out[0], ret, e);
	fd_close_at(&out[0]);
	input_burn(in, strlen(input));
	return rc;
}
