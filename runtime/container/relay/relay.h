/*
 * The PROXY protocol relay.
 *
 * The relay accepts redirected TCP connections and forwards each to its original destination,
 * preceded by a PROXY protocol version 2 header with the client's address. The shim starts it.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/container/cgroup/cgroup.h"

struct relay_place {
	int netns;
	int pidfd;                   /* the container's init; the relay exits when it does */
	const struct cgroup *cgroup; /* NULL: stay in the caller's cgroup */
	uint16_t port;
};

/*
 * Forks the relay and stores its PID. Returns once the relay is listening and has dropped its
 * privileges. The caller must be single-threaded.
 */
int relay_start(const struct relay_place *place, pid_t *ret, struct err *e);

/*
 * Runs the relay's event loop with at most `max_connections`; others wait in the backlog. Returns
 * once the process `pidfd` has exited and its remaining data has been forwarded.
 */
void relay_serve(int listener, uint16_t port, int pidfd, size_t max_connections);
