/*
 * Snapshots of a slot's volumes at one instant, while its task runs. Call this on the event loop.
 */
#pragma once

#include "agent/mover/activity.h"

struct snapshot;

/* `taken_ns` is the wall time of the freeze, and `bytes` the size of the files. */
typedef void (*snapshot_done)(void *arg, int status, int64_t taken_ns, uint64_t bytes,
			      const struct err *e);
/*
 * Updates COPY_SNAPSHOT in the order's copy, within the order's pause. A file that has not changed
 * keeps its inode and ctime there, and every other one gets a new ctime. `done` is called once,
 * never synchronously. After a failure, the snapshot is inconsistent until the next success.
 */
struct snapshot *snapshot_take(struct activity *x, snapshot_done done, void *arg);
/* Ends it early. `done` is still called. */
void snapshot_cancel(struct snapshot *s);
