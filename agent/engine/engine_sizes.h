/*
 * Measuring and comparing containers' files. A part of the engine's public interface (engine.h).
 */
#pragma once

#include "agent/engine/engine.h"
#include "runtime/image/snapshot/file_changes.h"

struct container_size {
	char *id;
	int64_t rw;   /* bytes in its writable layer */
	int64_t root; /* `rw` plus the size of its image */
	int64_t log;  /* bytes in its log files */
};
struct container_sizes {
	/* In request order. Containers that no longer exist are omitted. */
	LIST_OF(struct container_size) list;
};
extern const struct table container_sizes_table;
typedef void (*engine_sized)(void *arg, int status, const struct container_sizes *sizes,
			     const struct err *e);
/*
 * Measures the disk usage of containers (full IDs, copied). Requests run one at a time, because
 * each walks all of their files. Fails with -EAGAIN beyond LIMIT_WALKS requests.
 */
void engine_container_sizes(struct engine *engine, const struct strs *ids, engine_sized done,
			    void *arg);

/* The node's snapshots and other copies of volumes; see agent/mover/README.md. */
struct copies_size {
	int64_t idle_bytes; /* of the snapshots that only speed up the next backups */
	int64_t count;
	int64_t bytes; /* allocated to their files, including blocks that reflinks share */
};
typedef void (*engine_copies_sized)(void *arg, int status, const struct copies_size *size,
				    const struct err *e);
/* Measures the copies. It shares a queue with engine_container_sizes(), and fails like it. */
void engine_copies_size(struct engine *engine, engine_copies_sized done, void *arg);

/* Read the records with file_changes_next(). The callback may take over the buffer. */
typedef void (*engine_compared)(void *arg, int status, struct buf *changes, const struct err *e);
/*
 * Lists the files that differ from the container's image, even while it runs. It shares a queue
 * with engine_container_sizes(), and fails like that function or like snapshot_changes().
 */
void engine_container_changes(struct engine *engine, const struct container *c,
			      engine_compared done, void *arg);
/* Deletes those snapshots, and reports only `idle_bytes`. Otherwise it is like the above. */
void engine_snapshots_prune(struct engine *engine, engine_copies_sized done, void *arg);
