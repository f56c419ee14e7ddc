/*
 * Docker credential helpers. See helper.h.
 */
#include "cli/image/helper.h"

#include <fcntl.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"

#define NOT_FOUND "credentials not found" /* all helpers use this wording */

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

/* Reads the helper's output, reaps it and maps its exit status to an errno. */
static int helper_hear(pid_t pid, int *out, struct buf *ret)
{
	int rc = file_read_fd(*out, ret), status = 0;

	fd_close_at(out); /* close first, or a helper with too much output would block forever */
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	if (rc < 0)
		return rc;
	return status == 0 ? 0 : strstr(buf_text(ret), NOT_FOUND) ? -ENOENT : -EREMOTEIO;
}

int helper_request(const char *name, const char *what, const char *input, struct buf *ret,
		   struct err *e)
{
	auto_free char *program = xasprintf("docker-credential-%s", name);
	auto_close int in = input_make(input, e);
	int out[2], rc;
	pid_t pid;

	if (in < 0)
		return in;
	if (pipe2(out, O_CLOEXEC) < 0)
		return err_sys(e, "cannot create a pipe for %s", program);
	rc = helper_spawn(program, what, in, out[1], &pid);
	fd_close_at(&out[1]);
	if (rc < 0) {
		fd_close_at(&out[0]);
		rc = err_set(e, -ENOEXEC,
			     "cannot run %s, the credential helper set in docker's config.json: %s",
			     program, strerror(-rc));
	} else {
		rc = helper_hear(pid, &out[0], ret);
		if (rc < 0 && rc != -ENOENT)
			rc = err_set(e, rc, "%s %s failed: %.200s", program, what, buf_text(ret));
	}
	input_burn(in, strlen(input));
	return rc;
}
