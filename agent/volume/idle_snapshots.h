/*
 * Idle snapshots: those that stay on a node only to speed up a slot's next backup.
 *
 * They are the first thing to go when space is short. A backup holds a lock on its copy's directory
 * for as long as it needs the snapshot. These functions block, and are thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define COPY_SNAPSHOT "snapshot"           /* in a copy on the slot's own node */
#define COPY_SNAPSHOT_SCAN "snapshot.scan" /* beside it: the scan that it matches */

/* Waits for the lock on the copy `dir`. Returns a descriptor that holds it, or -errno. */
int copy_lock(const char *dir);
/* Deletes the snapshot of the copy `dir`, whose lock the caller holds. Returns whether it has. */
bool copy_snapshot_remove(const char *dir);

/* Returns the bytes of the node's idle snapshots. */
int64_t idle_snapshots_size(const char *volumes_dir);
/* Deletes them, and returns their bytes. */
int64_t idle_snapshots_drop(const char *volumes_dir);
