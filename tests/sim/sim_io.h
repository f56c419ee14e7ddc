/*
 * A simulated disk under raft: a `struct raft_io` whose content is what was synced, which a crash
 * leaves, and what was not, of which a crash keeps any beginning. Operations take their time and
 * keep their order, as raft_uv's do. Callers: sim_node.c, and tests of what stands on raft.
 */
#pragma once

#include <raft.h>

#include "sim/sim.h"

struct sim_disk;

/* What survives: made once for a node, outlives its lives. */
struct sim_disk *sim_disk_new(struct sim *s, struct sim_node *node);
/* Returns a disk with what is durable on `d` now, for `node`. */
struct sim_disk *sim_disk_copy(const struct sim_disk *d, struct sim_node *node);
void sim_disk_free(struct sim_disk *d);
/* The storage for one life. */
struct raft_io *sim_disk_open(struct sim_disk *d);
/* Power is lost: what was not synced is gone but for a torn beginning. Before the node is closed.
 */
void sim_disk_crash(struct sim_disk *d);
/*
 * After a crash of a node whose code is not to run again, not even to close: what it waited for is
 * forgotten.
 */
void sim_disk_leave(struct sim_disk *d);
/* A damaged disk: the last `n` entries that it had stored are gone. */
void sim_disk_shorten(struct sim_disk *d, unsigned n);
/* While full, no new log is accepted: as raft_uv with its prepared segments used up. */
void sim_disk_set_full(struct sim_disk *d, bool full);
/*
 * What is on it, in order: the snapshot, if there is one, then each entry behind it. Until one of
 * the two returns anything but 0, which is returned.
 */
struct sim_disk_reader {
	void *arg;
	int (*snapshot)(void *arg, raft_index index, raft_term term, const struct raft_buffer *b);
	int (*entry)(void *arg, raft_index index, const struct raft_entry *e);
};
int sim_disk_read(const struct sim_disk *d, const struct sim_disk_reader *r);
bool sim_disk_is_empty(const struct sim_disk *d);
/* Where the last change of the group stands that the log has; 0 for none. */
raft_index sim_disk_group(const struct sim_disk *d);
