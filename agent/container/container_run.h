/*
 * The container lifecycle, from start to removal.
 *
 * These are the calls between the files that implement it. Each file calls only those that are
 * listed before it. An exit goes the other way, through `on_exit` of struct containers.
 */
#pragma once

#include "agent/container/state/container_op.h"
#include "runtime/container/shim/shim_client.h"

/* Prefix of the marker files in the runtime directory, one per commit that may have paused it. */
#define COMMIT_MARK "commit"

/* ---- container_restart.c ---- */

bool restart_policy_is(const struct container *c, const char *name);
/* Returns whether the restart policy applies to this exit. */
bool restart_wanted(const struct container *c, int exit_code);
/* Returns whether a stopped container must be started when the daemon starts. */
bool restart_wanted_at_boot(const struct container *c);
/* Advances the restart delay and returns it, in ms. `ran_ns` is how long the container ran. */
int64_t restart_delay_next(struct container_live *l, int64_t ran_ns);
/* Makes the last exit final if the container is waiting for a restart. Returns whether it was. */
bool restart_abandon(struct container_live *l);

/* ---- container_link.c ---- */

/* Takes over the connection to its shim. On failure, `client` is unchanged. */
int container_adopt(struct container_live *l, struct shim_client *client);
void container_drop_link(struct container_live *l);
/* The result borrows from `exit`, which is NULL if the shim has left no exit status. */
struct container_end container_end_of(const struct shim_exit *exit);
/* Takes the shim for lost: finds its exit status, or kills its processes, and reports an exit. */
void container_lost(void *live);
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

/* ---- container_terminate.c ---- */

/* Emits the event "kill" for a signal that was sent. */
void container_kill_event(struct container_live *l, int signal);
/*
 * Sends the signal now and SIGKILL after the grace period (never, if negative), and calls `then`
 * when the container has exited, or immediately if it is not running. If it does not exit, `op`
 * ends with an error instead.
 */
void container_terminate(struct op *op, int signal, int64_t grace_ms, void (*then)(struct op *op));
/* Shortens the grace period of the stop in progress, on behalf of one queued behind it. */
void container_shorten_grace(struct container_live *l, int signal, int64_t grace_ms);

/* ---- container_remove.c ---- */

void container_queue_remove(struct container_live *l, bool volumes);

/* ---- container_start.c ---- */

/* Returns a new operation for the second half of a restart. The caller queues it. */
struct op *container_start_again(void);
/* Queues a start after the restart delay, unless PHASE_RESTARTING ends before then. */
void container_start_delayed(struct container_live *l, int64_t ran_ns);
/*
 * Returns whether to retry a start by the restart policy that has failed. If the attempt was
 * `counted` as a restart, undoes that until the delay has reached its limit, or on-failure:N would
 * give up within a second. -EAGAIN is always retried: the start waits for a copy, a lease, a disk,
 * another container or the managers.
 */
bool restart_after_failure(struct container_live *l, const struct err *e, bool counted);
/* Starts a container for which restart_wanted_at_boot() is true. */
void container_start_at_boot(struct container_live *l);

/* ---- container_end.c ---- */

/* Records the container's exit, whatever its cause, and triggers everything that follows. */
void container_ended(struct container_live *l, const struct container_end *end);

/* ---- container_orphan.c ---- */

/*
 * Returns the cgroup in which a container has processes, or NULL. The arguments are its directory
 * in the data root, its stored PID and its expected cgroup. The caller frees the result.
 */
char *orphan_find(const char *kept, pid_t pid, const char *group);
/* Stops the processes in `group` without their shim, records the exit, and ends `op`. */
void orphan_stop(struct op *op, const char *group);

/* ---- container_restore.c ---- */

/*
 * Finds out whether the container holds resources. Call it for all containers before restoring any,
 * because one that has exited unmounts the volumes that no other one uses.
 */
void container_restore_prepare(struct container_live *l);
void container_restore(struct container_live *l);
