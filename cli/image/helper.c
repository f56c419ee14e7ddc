/*
 * Docker credential helpers. See helper.h.
 */
#include "cli/image/helper.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limits/pull.h"
#include "base/mem.h"
#include "base/spawn.h"

#define NOT_FOUND "credentials not found" /* all helpers use this wording */

/* Wipes the memfd, so that no secret remains in freed pages. */
static void input_burn(int fd, size_t n)
{
	void *p = n ? mmap(NULL, n, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;

	if (p == MAP_FAILED)
		return;
	explicit_bzero(p, n);
	(void)munmap(p, n);
}

/* Turns the result of spawn_run() into an error. */
static int helper_result(const char *program, const char *what, int status,
			 const struct buf *output, struct err *e)
{
	auto_free char *command = xasprintf("%s %s", program, what);
	const char *text = buf_text(output);
	int n = 0;

	if (status == -ETIMEDOUT)
		return err_set(e, status,
			       "%s did not finish within %d seconds: check that its credential "
			       "store is unlocked",
			       command, LIMIT_CREDENTIAL_HELPER_S);
	if (status == -EMSGSIZE)
		return err_code(e, status, "cannot read the output of %s", command);
	if (status < 0)
		return err_set(
			e, -ENOEXEC,
			"cannot run %s, the credential helper set in docker's config.json: %s",
			program, strerror(-status));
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
	auto_close int in = spawn_input(input, strlen(input));
	const struct spawn s = {.argv = (const char *[]){program, what, NULL},
				.stdio = {in, SPAWN_NULL, SPAWN_KEEP},
				.flags = SPAWN_INHERIT};
	/* At a terminal, the helper may ask for a passphrase, and the user can interrupt it. */
	int timeout_ms = isatty(STDIN_FILENO) ? SPAWN_NO_TIMEOUT : LIMIT_CREDENTIAL_HELPER_S * 1000;
	int status;

	if (in < 0)
		return err_code(e, in, "cannot pass input to the credential helper");
	status = spawn_run(&s, timeout_ms, ret, NULL);
	input_burn(in, strlen(input));
	return helper_result(program, what, status, ret, e);
}
