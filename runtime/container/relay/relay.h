/*
 * Passes TCP connections on to where they were going before they were redirected, each after a
 * header of the PROXY protocol, version 2, that names its client. Called by the shim.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/container/cgroup/cgroup.h"

struct relay_place {
	int netns;
	int pidfd;                   /* of the container's init, with which the relay ends */
	const struct cgroup *cgroup; /* NULL: the caller's */
	uint16_t port;
};

/* Forks the relay, and returns once it listens without privileges. The caller has one thread. */
int relay_start(const struct relay_place *place, pid_t *ret, struct err *e);

/*
 * The relay's loop, for `most` connections at a time; more wait in the backlog. Returns when the
 * process `pidfd` has ended and its last bytes are passed on.
 */
void relay_serve(int listener, uint16_t port, int pidfd, size_t most);
