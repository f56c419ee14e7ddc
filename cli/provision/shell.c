/*
 * A root shell on a host. See shell.h.
 *
 * The shell evaluates one line at a time, and ends each command's output with a line that has its
 * exit status. `read` consumes no more than its line, so a command can read what follows it.
 */
#include "cli/provision/shell.h"

#include <ctype.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/provision.h"
#include "base/spawn.h"
#include "cli/provision/sudo.h"
#include "cli/ssh.h"

/* Its quoting suits every login shell, including csh and fish. */
#define READ_LOOP "while read -r line; do eval \"$line\"; done"
#define START_SHELL "sh -c '" READ_LOOP "'"
#define STATUS_MARK "shoal-exit-status="
#define REPORT_STATUS "; echo \"" STATUS_MARK "$?\"\n"

/* Like a remote shell, this one finishes its command if the user interrupts. */
static int local_shell_start(pid_t *ret_pid, struct err *e)
{
	const struct spawn s = {.argv = (const char *[]){"sh", "-c", READ_LOOP, NULL},
				.path = "/bin/sh",
				.stdio = {[STDERR_FILENO] = SPAWN_KEEP},
				.flags = SPAWN_INHERIT,
				.ignored_signals = SPAWN_SIGNAL(SIGINT) | SPAWN_SIGNAL(SIGQUIT) |
						   SPAWN_SIGNAL(SIGHUP)};
	int fd = spawn_connect(&s, ret_pid);

	return fd < 0 ? err_code(e, fd, "cannot start a shell") : fd;
}

void shell_close(struct shell *s)
{
	fd_close_at(&s->fd);
	/* ssh may hang. The shell exits by itself at the end of its input. */
	if (s->pid > 0 && !s->is_local && kill(s->pid, SIGKILL) == 0)
		(void)waitpid(s->pid, NULL, 0);
	s->pid = 0;
	fd_close_at(&s->messages_fd);
	buf_done(&s->messages);
	buf_done(&s->output);
}

static void output_trim(struct buf *output, size_t len)
{
	while (len > 0 && isspace((unsigned char)output->p[len - 1]))
		len--;
	buf_cut(output, len);
}

/* Removes the final status line from `output` and returns the status, or -EAGAIN without one. */
static int output_take_status(struct buf *output)
{
	const char *digits = output->len ? memrchr(output->p, '=', output->len) : NULL;
	size_t mark = strlen(STATUS_MARK), n;
	int status;

	if (!digits || (size_t)(++digits - output->p) < mark ||
	    memcmp(digits - mark, STATUS_MARK, mark) != 0)
		return -EAGAIN;
	n = strspn(digits, "0123456789");
	if (n < 1 || n > 3 || strcmp(digits + n, "\n") != 0)
		return -EAGAIN;
	status = (int)strtol(digits, NULL, 10);
	output_trim(output, (size_t)(digits - output->p) - mark);
	return status;
}

/* Shows what ssh has written to its standard error, and keeps it to explain a failure. */
static void messages_forward(struct shell *s)
{
	char block[4096];
	ssize_t n = read(s->messages_fd, block, sizeof block);

	if (n <= 0) {
		fd_close_at(&s->messages_fd);
		return;
	}
	(void)file_write_fd(STDERR_FILENO, block, (size_t)n);
	(void)buf_add(&s->messages, block, (size_t)n);
}

/* Sends `len` bytes, and collects the output until the exit status. Returns that or -errno. */
static int shell_exchange(struct shell *s, const char *data, size_t len)
{
	int status = -EAGAIN;

	buf_reset(&s->output);
	while (status == -EAGAIN) {
		struct pollfd ready[] = {{.fd = s->fd, .events = len ? POLLIN | POLLOUT : POLLIN},
					 {.fd = s->messages_fd, .events = POLLIN}};
		char block[4096];
		ssize_t n = poll(ready, ARRAY_LEN(ready), (int)s->timeout_ms);

		if (n <= 0)
			return n == 0 ? -ETIMEDOUT : -errno;
		if (ready[1].revents) {
			messages_forward(s);
			continue;
		}
		if (ready[0].revents == POLLOUT) {
			n = send(s->fd, data, len, MSG_NOSIGNAL | MSG_DONTWAIT);
			if (n > 0) {
				data += n;
				len -= (size_t)n;
			} else if (errno != EAGAIN) {
				len = 0; /* the shell has exited, and its output may say why */
			}
			continue;
		}
		n = read(s->fd, block, sizeof block);
		if (n <= 0)
			return -ECONNRESET;
		if (buf_add(&s->output, block, (size_t)n) < 0)
			return -EMSGSIZE;
		status = output_take_status(&s->output);
	}
	return status;
}

static int shell_fail(struct shell *s, int code, struct err *e)
{
	char timeout[DURATION_TEXT_MAX];

	fd_close_at(&s->fd);
	duration_format(s->timeout_ms * NS_PER_MS, timeout);
	output_trim(&s->output, s->output.len);
	if (code == -ETIMEDOUT)
		return err_set(e, code,
			       "the host has not responded for %s; check it, or raise --timeout",
			       timeout);
	if (code == -EMSGSIZE)
		return err_set(e, code, "a command on the host printed more than %u bytes",
			       LIMIT_PROVISION_OUTPUT);
	return err_set(e, code, "the %s has ended%s%s", s->is_local ? "shell" : "SSH connection",
		       s->output.len ? ": " : "", buf_text(&s->output));
}

static int shell_send(struct shell *s, const struct buf *text, struct err *e)
{
	int status = shell_exchange(s, text->p, text->len);

	return status < 0 ? shell_fail(s, status, e) : status;
}

int shell_run(struct shell *s, const char *line, struct err *e)
{
	auto_buf text = BUF_SECRET(strlen(line) + 128);

	(void)buf_adds(&text, "{ ");
	(void)buf_adds(&text, line);
	(void)buf_adds(&text, "; } </dev/null 2>&1" REPORT_STATUS);
	return shell_send(s, &text, e);
}

int shell_upload(struct shell *s, const struct buf *data, const char *path, struct err *e)
{
	auto_buf text = BUF_INIT(strlen(path) + 128);
	int rc;

	/* The shell must exit after a failure, or it would take the remaining data for commands. */
	(void)buf_addf(&text,
		       "echo " STATUS_MARK "0; head -c %zu 2>&1 >\"%s\" || exit" REPORT_STATUS,
		       data->len, path);
	rc = shell_send(s, &text, e);
	return rc < 0 ? rc : shell_send(s, data, e);
}

void shell_word_add(struct buf *line, const char *text)
{
	(void)buf_adds(line, " '");
	for (; *text; text++) {
		line->failed |= iscntrl((unsigned char)*text) != 0;
		(void)(*text == '\'' ? buf_adds(line, "'\\''") : buf_addc(line, *text));
	}
	(void)buf_addc(line, '\'');
}

/* Explains a login that has ended before its first command. The last line has the cause. */
static int login_fail(struct shell *s, struct err *e)
{
	/* A forced command, as for root on cloud images, prints to standard output. */
	struct buf *text = s->output.len ? &s->output : &s->messages;
	const char *line;

	output_trim(text, text->len);
	line = strrchr(buf_text(text), '\n');
	return err_set(e, -ECONNRESET, "ssh failed%s%.200s; %s", text->len ? ": " : "",
		       line ? line + 1 : buf_text(text), ssh_advice(buf_text(text)));
}

static int shell_become_root(struct shell *s, struct err *e)
{
	static const char sudo[] = "exec sudo -n " START_SHELL "\n:" REPORT_STATUS;
	int rc = shell_run(s, "[ \"$(id -u)\" = 0 ]", e);

	if (rc == -ECONNRESET && !s->is_local)
		return login_fail(s, e);
	if (rc <= 0)
		return rc;
	rc = shell_run(s, "sudo -n sh -c :", e);
	if (rc > 0)
		return err_set(e, -EPERM, "the user is not root, and sudo failed (%.200s); %s",
			       buf_text(&s->output),
			       s->is_local ? "run `sudo -v` first, or run this command as root"
					   : "log in as root, or allow sudo without a password");
	if (rc < 0)
		return rc;
	rc = shell_exchange(s, sudo, strlen(sudo));
	return rc < 0 ? shell_fail(s, rc, e) : 0;
}

static int shell_start(struct shell *s, const char *destination, struct ssh_options *o,
		       long timeout_ms, struct err *e)
{
	int ends[2];

	*s = SHELL_INIT;
	s->is_local = !destination;
	s->timeout_ms = timeout_ms;
	s->output = s->messages = BUF_INIT(LIMIT_PROVISION_OUTPUT);
	if (!destination) {
		s->fd = local_shell_start(&s->pid, e);
	} else if (pipe2(ends, O_CLOEXEC) < 0) {
		return err_sys(e, "cannot start ssh");
	} else {
		s->messages_fd = ends[0];
		o->messages = ends[1];
		s->fd = ssh_run(destination, START_SHELL, o, &s->pid, e);
		close(ends[1]);
	}
	return s->fd < 0 ? s->fd : shell_become_root(s, e);
}

int shell_open(struct shell *s, const char *destination, const char *identity, long timeout_ms,
	       struct err *e)
{
	CLEANUP(sudo_caller_done) struct sudo_caller caller = {0};
	struct ssh_options own = {.identity = identity}, callers = own;
	struct err first = ERR_INIT, second = ERR_INIT;
	int rc;

	if (!destination || !sudo_caller_find(&caller))
		return shell_start(s, destination, &own, timeout_ms, e);
	callers.user = &caller.user;
	callers.envp = caller.envp.v;
	rc = shell_start(s, destination, &callers, timeout_ms, &first);
	if (rc < 0 && rc != -ETIMEDOUT) {
		(void)fprintf(stderr, "The login with the SSH keys of %s failed; trying root's.\n",
			      caller.name);
		shell_close(s);
		rc = shell_start(s, destination, &own, timeout_ms, &second);
	}
	if (rc == 0)
		return 0;
	/* If root got further, to the host's sudo, its error is the one to correct. */
	*e = rc == -EPERM ? second : first;
	return e->code;
}
