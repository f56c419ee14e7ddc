/*
 * A root shell on a host.
 *
 * All commands for a host share one SSH login, so the user authenticates once, and the host that
 * was checked is the one that is changed. The shell reads its commands from standard input. They
 * appear in no process's arguments, and may therefore pass a secret to a builtin such as `echo`.
 */
#pragma once

#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"

struct shell {
	int fd;
	pid_t pid;           /* of ssh, or of the shell itself; 0 if there is none */
	int messages_fd;     /* a pipe with the standard error of ssh, or -1 */
	struct buf messages; /* the start of what has come from it */
	bool is_local;
	long timeout_ms;   /* for which a command may neither read nor write */
	struct buf output; /* standard output and error of the last command, without final blanks */
};

#define SHELL_INIT ((struct shell){.fd = -1, .messages_fd = -1})

/*
 * Logs in to "[USER@]HOST[:PORT]", or starts a shell on this host if `destination` is NULL. A user
 * other than root needs sudo without a password. `identity` is a key's file, or NULL. Call
 * shell_close() even after a failure.
 *
 * Under sudo, ssh runs as the user who called that. If the login fails, it runs again as root.
 */
int shell_open(struct shell *s, const char *destination, const char *identity, long timeout_ms,
	       struct err *e);
/* Ends the login. A command that is still running continues on the host. */
void shell_close(struct shell *s);

/*
 * Runs the one-line command `line`, without input. Returns its exit status, or -errno if the login
 * has failed.
 */
int shell_run(struct shell *s, const char *line, struct err *e);
/* Writes `data` to a file. The shell expands variables in `path`. A failure ends the login. */
int shell_upload(struct shell *s, const struct buf *data, const char *path, struct err *e);
/* Appends a space and `text` as one word. Control characters make `line` fail. */
void shell_word_add(struct buf *line, const char *text);
