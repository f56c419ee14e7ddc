/*
 * The container lifecycle, from start to removal.
 *
 * These are the calls between the files that implement it. The order is start, link, pause, stop,
 * end, and then restart or remove. Restore runs after a daemon restart.
 */
#pragma once

#include "agent/container/container_op.h"
#include "runtime/container/shim/shim_client.h"

/* Prefix of the marker files in the runtime directory, one per commit that may have paused it. */
#define COMMIT_MARK "commit"

/* ---- container_start.c ---- */

/* Queues a start that no client requested, as at boot. */
void container_queue_start(struct container_live *l);
/* Returns a new operation for the second half of a restart. The caller queues it. */
struct op *container_start_again(void);
/* Queues a start for the restart policy. It is skipped if the container is stopped before then. */
void container_queue_restart(struct container_live *l);

/* ---- container_link.c ---- */

/* Takes over the connection to its shim. On failure, `client` is unchanged. */
int container_adopt(struct container_live *l, struct shim_client *client);
/* Has the shim signal the init process, or all processes. Does not wait for the response. */
void container_signal(struct container_live *l, int signal, bool all);

/* ---- container_pause.c ---- */

/* Thaws a paused container in the background, so that it receives a terminating signal. */
void container_thaw(struct container_live *l);
/*
 * Thaws a container that was paused for a commit, then removes the marker file `mark`. This
 * bypasses the operation queue and works during shutdown. `done` is never called synchronously.
 */
void container_thaw_committed(struct container_live *l, const char *mark, engine_done done,
			      void *arg);
/* Does the same for the markers that a crashed daemon left in `dir`. It blocks. */
void container_thaw_left(const char *dir, const char *group);

/* ---- container_stop.c ---- */

/*
 * Sends the signal now and SIGKILL after the grace period (never, if negative), and calls `then`
 * when the container has exited, or immediately if it is not running. If it does not exit, `op`
 * ends with an error instead.
 */
void container_end_by(struct op *op, int signal, int64_t grace_ms, void (*then)(struct op *op));
/* Shortens the grace period of the stop in progress, on behalf of one queued behind it. */
void container_hasten(struct container_live *l, int signal, int64_t grace_ms);

/* ---- container_end.c ---- */

struct container_end {
	int exit_code;
	bool oom_killed;
	int64_t finished_ns;
	const char *error;
};
/* Records the container's exit, whatever its cause, and triggers everything that follows. */
void container_ended(struct container_live *l, const struct container_end *end);
/* Releases the runtime directory and endpoints, then calls `done`, never synchronously. */
void container_cleanup(struct container_live *l, void (*done)(void *arg), void *arg);
/* Queues container_cleanup() as an operation. */
void container_queue_cleanup(struct container_live *l);

/* ---- container_restart.c ---- */

/* Returns whether the restart policy applies to this exit. */
bool restart_wanted(const struct container *c, int exit_code);
/* Starts the restart delay. `ran_ns` is how long the container ran. */
void restart_schedule(struct container_live *l, int64_t ran_ns);
bool restart_cancel(struct container_live *l); /* returns whether a restart was pending */
/* Returns whether a stopped container must be started when the daemon starts. */
bool restart_wanted_at_boot(const struct container *c);
void restart_at_boot(struct container_live *l);

/* ---- container_remove.c ---- */

void container_queue_remove(struct container_live *l, bool volumes);

/* ---- container_restore.c ---- */

/*
 * Finds out whether the container holds resources. Call it for all containers before restoring any,
 * because one that has exited unmounts the volumes that no other one uses.
 */
void container_restore_prepare(struct container_live *l);
void container_restore(struct container_live *l);
/*
 * Calls `done` once the restore and any other queued operations have finished, never synchronously.
 * Fails if the container was removed or the daemon is shutting down.
 */
void container_restored(struct container_live *l, engine_done done, void *arg);
