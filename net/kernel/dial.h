/*
 * Opens a socket inside a container's network namespace.
 *
 * This lets the daemon connect as if it were in the container, for example to scrape metrics. Call
 * it on the thread pool.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

/*
 * Creates a non-blocking IPv4 TCP socket in the network namespace of process `pid`. The caller
 * closes *ret_fd. `host` says whether the process is expected in the host's namespace; a mismatch
 * means that the PID was reused. Returns -ESRCH then, or if the process has exited.
 */
int net_dial_socket(pid_t pid, bool host, int *ret_fd, struct err *e);
/* Like net_dial_socket(), for AF_INET or AF_INET6. */
int net_dial_socket_in(int family, pid_t pid, bool host, int *ret_fd, struct err *e);
