/*
 * The limit on replaced HAProxy processes.
 *
 * After a reload, the previous process runs until its last connection has closed, however long that
 * takes. Only if there are too many such processes is one killed: the one with the fewest streams.
 *
 * A process that is stopping has closed its runtime API, so its streams are counted from /proc, as
 * its connections to tasks, to the web UI and to its successor. That also works for the processes
 * of an earlier daemon or release.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/mem.h"

struct proxy;

struct replaced_process {
	pid_t pid;
	size_t streams;
	uint64_t bytes; /* of memory that it shares with no other */
};

struct replaced_processes {
	struct replaced_process *v; /* oldest first */
	size_t n;
};

/* Fills in `streams` and `bytes`. Connections on the two ports are those of clients. It blocks. */
void replaced_measure(struct replaced_processes *all, uint16_t http_port, uint16_t https_port);
/*
 * If the processes exceed their limits on a host with `memory` bytes, moves the one that must be
 * killed to `ret`, and returns true.
 */
bool replaced_evict(struct replaced_processes *all, uint64_t memory, struct replaced_process *ret);

/* Starts to enforce the limits in the background. Call it after a reload. */
void proxy_replaced_limit(struct proxy *p);
