/*
 * Encrypted on-disk storage for the Raft log.
 *
 * This wraps libraft's raft_uv, using only its storage, and encrypts every entry and snapshot with
 * the manager's data key. An I/O error terminates the process with a message that names the
 * directory, because libraft would otherwise corrupt memory. A full disk only blocks new writes.
 * The node layer creates the storage and passes it to manager/raft/raft_node.h.
 */
#pragma once

#include <uv.h>

#include "base/crypt/seal.h"
#include "base/err.h"

struct raft_disk;
struct raft_io;

/*
 * Opens the directory `dir`, creating it with mode 0700 if needed. Nothing else may use it. Takes a
 * reference to `key`. A log encrypted with another key is rejected later, by raft_node_start().
 */
int raft_disk_new(struct raft_disk **ret, uv_loop_t *loop, const char *dir, struct seal_key *key,
		  struct err *e);
/* Returns the storage for raft_node_config.io. Storing a snapshot zeroes the caller's buffer. */
struct raft_io *raft_disk_io(struct raft_disk *d);
/* Returns 0, or -ENOSPC if the disk is too full to append to the log. */
int raft_disk_check_space(const struct raft_disk *d, struct err *e);
/*
 * Encrypts all later writes with `key`, a successor of the current key, and takes a reference to
 * it. Older records are deleted as soon as a snapshot replaces them.
 */
int raft_disk_rekey(struct raft_disk *d, struct seal_key *key, struct err *e);
/* Returns whether the log may still hold records under a predecessor of its key. */
bool raft_disk_has_old_records(const struct raft_disk *d);
/* Call after the Raft node has closed, or if creating it failed. */
void raft_disk_free(struct raft_disk *d);
