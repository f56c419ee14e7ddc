/*
 * Creating, populating and mounting a container's volumes.
 *
 * These functions block unless stated otherwise. Those that may call a volume plugin belong in a
 * job with the mode that container_volumes_job_mode() returns.
 */
#pragma once

#include "agent/container/container_live.h"
#include "runtime/image/snapshot/snapshot.h"

/* Returns the mode for a job that works on the container's volumes. Call it on the event loop. */
enum job_run_mode container_volumes_job_mode(const struct engine *e, const struct container *c);

/*
 * Creates missing volumes and bind sources, and sets the driver of each volume. Appends the names
 * of new volumes to `ret_made`.
 */
int container_volumes_make(const struct engine *e, struct container *c, struct strs *ret_made,
			   struct err *err);
/* Populates each empty volume with the image's files at its mount point, as Docker does. */
int container_volumes_fill(const struct engine *e, const struct container *c,
			   const struct snapshot *s, struct err *err);

/*
 * Mounts the container's volumes on the host, and sets each mount's source to where it is. `copy`
 * is the job's own copy of the container. `holder` identifies this use: a running container's is
 * its ID, and any other must be unique and ends with the daemon. Call container_volumes_release()
 * afterwards, even after a failure. Returns -EAGAIN if a plugin is not available.
 */
int container_volumes_acquire(const struct engine *e, struct container *copy, const char *holder,
			      struct err *err);
/*
 * Undoes container_volumes_acquire(). Call it on the event loop. `done` may be NULL, and is called
 * synchronously if no plugin is involved. An Unmount that fails is retried in the background.
 */
void container_volumes_release(struct engine *e, const struct container *c, const char *holder,
			       void (*done)(void *arg), void *arg);
/* Copies the sources that container_volumes_acquire() has set to `c`. It does not block. */
void container_volumes_note(struct container *c, const struct container *copy);

/* Mounts the subpaths of acquired volumes below the runtime directory `dir`. */
int container_volumes_mount(const struct container *c, const char *dir, struct err *e);
/* Unmounts the subpaths of the first `n` mounts. */
int run_dir_volumes_unmount(const char *dir, size_t n, struct err *e);

/* Emits the volumes' "mount" or "unmount" events. Call it on the event loop. */
void container_volumes_tell(struct container_live *l, bool mounted);
/* Deletes the anonymous volumes `names` of the container `id`. */
int container_volumes_remove(const struct engine *e, const char *id, const struct strs *names,
			     struct err *err);
