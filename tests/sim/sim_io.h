/*
 * A simulated disk for Raft, implementing `struct raft_io`.
 *
 * Synced data survives a crash. Of the unsynced data, a random prefix survives. Operations take
 * time and complete in order, as in raft_uv.
 */
#pragma once

#include <raft.h>

#include "sim/sim.h"

struct sim_disk;

/* Creates an empty disk. It persists across the node's lives. */
struct sim_disk *sim_disk_new(struct sim *s, struct sim_node *node);
/* Returns a disk with what is durable on `d` now, for `node`. */
struct sim_disk *sim_disk_copy(const struct sim_disk *d, struct sim_node *node);
void sim_disk_free(struct sim_disk *d);
/* Opens the disk for one life. The result belongs to the disk. */
struct raft_io *sim_disk_open(struct sim_disk *d);
/* Simulates a power cut: only a prefix of the unsynced data is kept. Call before closing Raft. */
void sim_disk_crash(struct sim_disk *d);
/*
 * Discards pending operations without calling their callbacks. Use after a crash if none of the
 * node's code may run again, not even to close Raft.
 */
void sim_disk_leave(struct sim_disk *d);
/* Simulates corruption by dropping the last `n` durable entries. */
void sim_disk_shorten(struct sim_disk *d, unsigned n);
/* While the disk is full, writes stall, as in raft_uv when it has no prepared segments left. */
void sim_disk_set_full(struct sim_disk *d, bool full);
/*
 * Callbacks for sim_disk_read(), which visits the snapshot, if any, and then each later entry. It
 * stops at the first nonzero result and returns it.
 */
struct sim_disk_reader {
	void *arg;
	int (*snapshot)(void *arg, raft_index index, raft_term term, const struct raft_buffer *b);
	int (*entry)(void *arg, raft_index index, const struct raft_entry *e);
};
int sim_disk_read(const struct sim_disk *d, const struct sim_disk_reader *r);
bool sim_disk_is_empty(const struct sim_disk *d);
/* Returns the index of the last configuration change in the log, or 0. */
raft_index sim_disk_group(const struct sim_disk *d);
