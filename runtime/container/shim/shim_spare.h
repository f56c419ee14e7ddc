/*
 * Spare shims.
 *
 * A spare is a shim that is started before its container is known, so that the container's start
 * need not wait for that. It has no files and no children. It waits on its channel for the
 * assignment: the path of a runtime directory with its terminating NUL, and the lock on that
 * directory. From then on it is an ordinary shim. It exits if the channel is closed first.
 */
#pragma once

#include "runtime/container/shim/shim_client.h"

/* A spare's first argument is this, padded with spaces. The directory later overwrites it. */
#define SHIM_SPARE_OPTION "--spare"
#define SHIM_SPARE_DIR_MAX 256 /* bytes of that argument, with the NUL */

/* Starts a spare. Returns its channel or -errno. It blocks. */
int shim_spare_start(int binary_fd, int timeout_ms, struct err *e);
/*
 * Like shim_spawn(), but assigns the container to the spare with the channel `spare`, which it
 * takes over. It starts a new shim if that is -1, if the spare has died, or if `dir` is too long.
 */
int shim_spawn_with_spare(int binary_fd, int spare, const char *dir, int timeout_ms,
			  struct shim_client *c, struct shim_state *ret_state,
			  struct shim_fds *ret_fds, struct err *e);
