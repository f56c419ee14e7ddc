/*
 * Reaching a daemon or a host through SSH.
 *
 * Each connection runs the user's own `ssh`, so keys, agents, known hosts and ~/.ssh/config apply
 * as usual. For a daemon, the command on the server is `shoal system dial-stdio`.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

#define SSH_SCHEME "ssh://"

/* Connects to "ssh://[USER@]HOST[:PORT][/SOCKET]". Returns a socket or -errno. */
int ssh_dial(const char *url, struct err *e);

/* Returns -EINVAL unless ssh_run() accepts `destination`. */
int ssh_destination_check(const char *destination, struct err *e);
/*
 * Starts `command` in the login shell of "[USER@]HOST[:PORT]". Returns a socket to its standard
 * input and output, or -errno. The caller reaps the ssh process `*ret_pid`.
 */
int ssh_run(const char *destination, const char *command, pid_t *ret_pid, struct err *e);
