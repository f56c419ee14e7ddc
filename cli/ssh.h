/*
 * Reaching a daemon through SSH.
 *
 * Each connection runs `shoal system dial-stdio` on the server with the user's own `ssh`, so keys,
 * agents and ~/.ssh/config apply as usual.
 */
#pragma once

#include "base/err.h"

#define SSH_SCHEME "ssh://"

/* Connects to "ssh://[USER@]HOST[:PORT][/SOCKET]". Returns a socket or -errno. */
int ssh_dial(const char *url, struct err *e);
