/*
 * Prepares the state from which a swarm is recovered or restored.
 *
 * The state is read from a manager's Raft log or from a backup, and is converted to that of a swarm
 * with one manager. These functions work on a private store, so they can run on the thread pool.
 * The node layer calls them, and writes the new log with manager/raft/raft_genesis.h.
 */
#pragma once

#include "manager/raft/raft_disk_read.h"
#include "manager/store/store.h"
#include "model/wire/recovery.h"

/*
 * Reads the log in `dir` into a new store, which the caller frees with store_free(). Entries that
 * are not known to be committed are included, because they may have been acknowledged. `ret_base`
 * receives the log's position and digests, and owns no memory. Fails like raft_disk_read(), or with
 * -ENODATA if the log does not contain a swarm.
 */
int revive_read(const char *dir, struct seal_key *key, struct store **ret,
		struct raft_disk_found *ret_found, struct ancestor *ret_base, struct err *e);
/*
 * Returns whether the log described by `own` may hold client writes that a recovery from `base`
 * lacks. `base` may be NULL, if it is unknown.
 */
bool revive_has_newer_writes(const struct ancestor *own, const struct ancestor *base);

/* Reports the object counts, the time of the last change, and the managers other than `node`. */
void revive_describe(const struct store *s, const char *node, struct recovery_report *ret);

/* Describes the only manager of the recovered swarm. */
struct revive_self {
	const char *node;
	uint64_t raft_id;
	const char *addr;       /* its cluster address, "IP:PORT" */
	const char *data_addr;  /* its tunnel address */
	const char *generation; /* the ID of the new generation */
	/*
	 * A new cluster ID, to create a separate swarm from the state. The other nodes are then
	 * deleted and all tasks are orphaned, so everything is restarted. If only an external CA
	 * has the issuer's key, it gets a new root. NULL keeps the same swarm.
	 */
	const char *cluster;
	bool rebuild; /* the separate swarm replaces the original, and takes its DNS records over */
	bool restored; /* the state is from a backup, so its tokens need confirmation */
	enum node_availability availability; /* "active" keeps an existing node's setting */
	int64_t now_ns;
	struct ancestor base;      /* the state that the recovery starts from */
	uint64_t number, takeover; /* of the new generation */
	/*
	 * The IDs of the other managers that have just answered as managers, and of those whose
	 * host has responded in any way. All others are lost.
	 */
	const struct strs *running, *present;
};

/*
 * Converts the state, demoting all other managers; they find out when they reconnect. Object IDs
 * and versions are kept. Returns -ENODATA if the state is not a complete swarm, or -EACCES if this
 * node was removed from it.
 */
int revive_renew(struct store *s, const struct revive_self *self, struct err *e);

/* Encodes the state for raft_genesis(). Returns 0 or -EMSGSIZE. */
int revive_encode(struct store *s, struct buf *ret);
