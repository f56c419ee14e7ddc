/*
 * Creating, populating and mounting a container's volumes.
 *
 * These functions block unless stated otherwise, and belong in a job that container_job_start()
 * has started. They return -EAGAIN if a file system is not mounted or does not respond.
 */
#pragma once

#include "agent/container/state/container_live.h"
#include "runtime/image/snapshot/snapshot.h"

/* These two do not block. */
bool container_mount_is_local_volume(const struct container_mount *m);
/* Returns "ROOT/NAME" for the local volume at "ROOT/NAME/_data". The caller frees it. */
char *container_volume_dir(const struct container_mount *m);

/*
 * Creates missing volumes and bind sources, and sets the driver of each volume. Appends the names
 * of new volumes to `ret_made`.
 */
int container_volumes_make(const struct engine *engine, struct container *c, struct strs *ret_made,
			   struct err *err);

/*
 * A task is created while its predecessor still runs, so it must not mount a plugin's volume
 * before it starts. Those are populated at its first start, and all others at creation.
 */
enum volume_fill { FILL_AT_CREATE, FILL_AT_START };
/* Populates each empty, writable volume with the image's files at its mount point. */
int container_volumes_fill(const struct engine *engine, const struct container *c,
			   const struct snapshot *s, enum volume_fill when, struct err *err);

/*
 * Records that the container uses its volumes and its runtime directory, until container_cleanup().
 * Call it on the event loop, before container_volumes_acquire().
 */
void container_volumes_claim(struct container_live *l);
/*
 * Mounts the container's volumes on the host, sets each mount's source to where it is, and checks
 * that all sources respond. `copy` is the job's own copy of the container. Also returns -EAGAIN if
 * a plugin is not available.
 */
int container_volumes_acquire(const struct engine *engine, struct container *copy, struct err *err);
/* Copies the sources that container_volumes_acquire() has set to `c`. It does not block. */
void container_volumes_note(struct container *c, const struct container *copy);

/* Mounts the subpaths of acquired volumes below the runtime directory `dir`. */
int container_volumes_mount(const struct container *c, const char *dir, struct err *e);

/* Emits the volumes' "mount" or "unmount" events. Call it on the event loop. */
void container_volumes_emit(struct container_live *l, bool mounted);
/* Deletes the anonymous volumes `names` of the container `id`. */
int container_volumes_remove(const struct engine *engine, const char *id, const struct strs *names,
			     struct err *err);

/* ---- container_release.c. Call these on the event loop. ---- */

/* Returns whether container_volumes_release() has anything to unmount. */
bool container_volumes_need_release(const struct container_live *l);
/*
 * Undoes container_volumes_acquire(), and calls `done`, synchronously if there is nothing to
 * unmount. If the volumes are not released in time, it logs that, sets the container's `unreleased`
 * and goes on in the background. A shutdown also ends the wait. The container must not be started
 * or removed before `done`.
 */
void container_volumes_release(struct container_live *l, void (*done)(void *arg, bool released),
			       void *arg);
