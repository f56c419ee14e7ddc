/*
 * Passing descriptors over Unix sockets, with SCM_RIGHTS (unix(7)).
 *
 * Sends and receives return the number of bytes, or -1 with errno set, like sendmsg() and
 * recvmsg().
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define FD_PASS_MAX 8 /* descriptors in one message */

/* Returns whether a send failed for lack of kernel memory, which leaves the connection intact. */
bool send_lacks_memory(int error);
/* Sends data with `n_fds` descriptors, which the caller keeps. It raises no SIGPIPE. */
ssize_t fd_pass_send(int socket, const void *p, size_t n, const int *fds, size_t n_fds, int flags);
/*
 * Receives data, and appends the descriptors that come with it to the `*n_fds` entries of `fds`.
 * They are close-on-exec. Those beyond `max_fds` entries are closed.
 */
ssize_t fd_pass_recv(int socket, void *p, size_t n, int *fds, size_t max_fds, size_t *n_fds,
		     int flags);
