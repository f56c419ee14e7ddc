/*
 * Read-only access to a Raft log without libraft.
 *
 * This reads as much of a log directory as it can and never modifies it. It is used to recover a
 * swarm from one manager, whose log may be damaged, and to preview a recovery, even while that
 * manager is running. It understands raft_uv's files and their encryption, but not the replicated
 * state. manager/revive.c calls it on the thread pool.
 */
#pragma once

#include <errno.h>

#include "base/crypt/seal.h"
#include "base/err.h"

struct raft_disk_reader {
	void *arg;
	/* Receives the state in the snapshot, if there is one, before any batch. */
	int (*snapshot)(void *arg, const void *p, size_t n, struct err *e);
	/* Receives each later batch in order, whether or not it is known to be committed. */
	int (*batch)(void *arg, const void *p, size_t n, struct err *e);
};

struct raft_disk_found {
	uint64_t snapshot;  /* index of the snapshot that was used, or 0 */
	uint64_t last;      /* index of the last readable entry */
	uint64_t last_term; /* term of that entry */
	struct err damage;  /* what could not be read and why; code 0 if nothing */
};

/*
 * Reads the log in `dir`. Returns 0 if anything was read, even if damage follows it; -ENOENT if
 * there is no log; -EBADMSG or -EIO if nothing is readable; or an error that is not damage. An
 * error from a callback is treated as damage.
 */
int raft_disk_read(const char *dir, struct seal_key *key, const struct raft_disk_reader *reader,
		   struct raft_disk_found *ret, struct err *e);

/* Returns false for a lack of resources or permissions, which can also affect an intact log. */
static inline bool raft_disk_error_is_damage(int code)
{
	return code != -EMFILE && code != -ENFILE && code != -ENOMEM && code != -EAGAIN &&
	       code != -EACCES && code != -EPERM;
}
