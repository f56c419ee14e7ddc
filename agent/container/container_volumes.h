/*
 * Creating, populating and mounting a container's volumes.
 *
 * These functions block and belong on the thread pool, unless stated otherwise.
 */
#pragma once

#include "agent/container/container_live.h"
#include "runtime/image/snapshot/snapshot.h"

/* Creates missing volumes and bind sources. Appends the names of new volumes to `ret_made`. */
int container_volumes_make(const struct container *c, const char *root, struct strs *ret_made,
			   struct err *e);
/* Populates each empty volume with the image's files at its mount point, as Docker does. */
int container_volumes_fill(const struct container *c, const struct snapshot *s, struct err *e);
/* Mounts the volumes that have options, and mounts subpaths below the runtime directory `dir`. */
int container_volumes_mount(const struct container *c, const char *dir, struct err *e);
/* Unmounts the subpaths of the first `n` mounts. */
int run_dir_volumes_unmount(const char *dir, size_t n, struct err *e);

/* Emits the volumes' "mount" or "unmount" events. Call it on the event loop. */
void container_volumes_tell(struct container_live *l, bool mounted);
/*
 * Unmounts the volumes that no other container uses. Call it on the event loop, after the runtime
 * directory has been removed.
 */
void container_volumes_release(struct container_live *l);
