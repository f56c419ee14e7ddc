/*
 * Creates a single-member Raft log that starts from a given state.
 *
 * A recovered or restored swarm starts from such a log. The code uses only `struct raft_io`, so it
 * works with both real storage (manager/raft/raft_disk.h) and simulated storage. The node layer
 * calls it on the event loop.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

struct raft_io;

/* Writes the snapshot header. Append the encoded state next, then call raft_genesis_end(). */
void raft_genesis_begin(struct buf *state);
/* Pads the snapshot. Returns 0, or -EMSGSIZE if it exceeds the buffer's limit. */
int raft_genesis_end(struct buf *state);

struct raft_genesis_config {
	uint64_t id;          /* Raft ID of the member */
	const char *node;     /* its node ID */
	uint64_t index, term; /* of the initial snapshot; at least 1 */
	struct buf *state;    /* raft_genesis() takes over its contents */
};

/*
 * Writes the log to `io`, which must be open and empty. Closes `io`, then calls `done`, with 0 if
 * everything is on disk. `config` is only read during the call. As usual, a disk failure terminates
 * the process.
 */
void raft_genesis(struct raft_io *io, const struct raft_genesis_config *config,
		  void (*done)(void *arg, int status, const struct err *e), void *arg);
