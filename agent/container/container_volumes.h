/*
 * The volumes of one container: making, filling and mounting them. On the pool, except where it
 * says "on the loop".
 */
#pragma once

#include "agent/container/container_live.h"
#include "runtime/image/snapshot/snapshot.h"

/* `ret_made` gets the names of the volumes that did not exist. */
int container_volumes_make(const struct container *c, const char *root, struct strs *ret_made,
			   struct err *e);
/*
 * Copies what the image has at their places into volumes that are still empty, as docker does. Not
 * on kernels before 6.5.
 */
int container_volumes_fill(const struct container *c, const struct snapshot *s, struct err *e);
/*
 * Mounts what its volumes' options ask for, and parts of volumes below the runtime directory `dir`.
 */
int container_volumes_mount(const struct container *c, const char *dir, struct err *e);
/* Unmounts the parts of the first `n` mounts. */
int run_dir_volumes_unmount(const char *dir, size_t n, struct err *e);

/* On the loop: the events that they are in use, or no longer. */
void container_volumes_tell(struct container_live *l, bool mounted);
/*
 * On the loop: the container has given back its runtime directory, so what only it had mounted is
 * unmounted.
 */
void container_volumes_release(struct container_live *l);
