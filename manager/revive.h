/*
 * The state from which a swarm is recovered or restored: read from a manager's raft log, or given
 * by a backup, and made that of a swarm of one manager. Works on a store of its own, so that all of
 * it runs on the pool. Called by main; knows neither streams nor how the new log is written.
 */
#pragma once

#include "manager/raft/raft_disk_read.h"
#include "manager/store/store.h"
#include "model/wire/recovery.h"

/*
 * All that the log in `dir` holds, what was not known to be committed included: it may have been
 * acknowledged. Errors as raft_disk_read(). *ret is the caller's, for store_free(). `ret_base` gets
 * the log's position and digests, and owns no memory.
 */
int revive_read(const char *dir, struct seal_key *key, struct store **ret,
		struct raft_disk_found *ret_found, struct ancestor *ret_base, struct err *e);
/*
 * Returns whether the log described by `own` may hold client writes that a recovery from `base`
 * lacks. `base` may be NULL, if it is unknown.
 */
bool revive_has_newer_writes(const struct ancestor *own, const struct ancestor *base);

/* What there is, when it was changed last, which managers besides `node` there are. */
void revive_describe(const struct store *s, const char *node, struct recovery_report *ret);

/* The one manager of the new swarm. */
struct revive_self {
	const char *node;
	uint64_t raft_id;
	const char *addr;       /* of its cluster port: "IP:PORT" */
	const char *data_addr;  /* of its tunnels */
	const char *generation; /* a new id for that */
	/*
	 * Of a swarm beside the one that the state is from: its own id. The nodes do not come along
	 * and their tasks are lost, so that all is started anew. NULL: it is the same swarm.
	 */
	const char *cluster;
	enum node_availability availability; /* active leaves an existing node as it is */
	int64_t now_ns;
	struct ancestor base;      /* the state that it starts from */
	uint64_t number, takeover; /* of the new generation */
	/*
	 * The IDs of the other managers that have just answered as managers, and of those whose
	 * host has responded in any way. All others are lost.
	 */
	const struct strs *running, *present;
};

/*
 * The other managers become workers, which they learn when they come back; ids and versions stay.
 * -ENODATA when the state is that of no swarm, -EACCES when the node was removed from it.
 */
int revive_renew(struct store *s, const struct revive_self *self, struct err *e);

/* As raft_genesis() takes it. 0 or -EMSGSIZE. */
int revive_encode(struct store *s, struct buf *ret);
