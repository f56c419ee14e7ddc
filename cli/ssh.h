/*
 * Reaching a daemon or a host through SSH.
 *
 * Each connection runs the user's own `ssh`, so keys, agents, known hosts and ~/.ssh/config apply
 * as usual. For a daemon, the command on the server is `shoal system dial-stdio`.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "base/spawn.h"

#define SSH_SCHEME "ssh://"

/* Connects to "ssh://[USER@]HOST[:PORT][/SOCKET]". Returns a socket or -errno. */
int ssh_dial(const char *url, struct err *e);

struct ssh_options {
	const char *identity;          /* the file of the only key to use, or NULL */
	const struct spawn_user *user; /* this and `envp` are as in struct spawn */
	const char *const *envp;
	int messages; /* ssh's standard error, or SPAWN_KEEP */
};

/* Returns -EINVAL unless ssh_run() accepts `destination`. */
int ssh_destination_check(const char *destination, struct err *e);
/*
 * Starts `command` in the login shell of "[USER@]HOST[:PORT]". Returns a socket to its standard
 * input and output, or -errno. The caller reaps the ssh process `*ret_pid`.
 */
int ssh_run(const char *destination, const char *command, const struct ssh_options *o,
	    pid_t *ret_pid, struct err *e);
/* Returns what to do about a login that has failed with these messages from ssh. */
const char *ssh_advice(const char *messages);
