/*
 * The spare.
 *
 * The spare is a shim without a container that forks the shims of the next containers, which costs
 * less than executing them. It also prepares an empty mount namespace for them (rootfs.h). It waits
 * on its socket for *assignments*: the path of a runtime directory with its terminating NUL, the
 * new shim's channel, and the lock on that directory. It exits when the socket is closed, and its
 * shims keep running.
 *
 * Forked processes share their address space layout and stack canary. So the spare executes itself
 * again after LIMIT_SPARE_FORKS shims, which is too few to guess either by crashing shims.
 */
#pragma once

#include "runtime/container/shim/shim_client.h"

/* The spare's first argument is this, padded with spaces. A shim's directory overwrites it. */
#define SHIM_SPARE_OPTION "--spare"
#define SHIM_SPARE_DIR_MAX 256 /* bytes of that argument, with the NUL */

/* ---- In the daemon ---- */

/* Starts a spare. Returns its socket or -errno. It blocks. */
int shim_spare_start(int binary_fd, int timeout_ms, struct err *e);
/* Returns whether the spare with this socket has exited. It does not block. */
bool shim_spare_has_exited(int spare);
/*
 * Like shim_spawn(), but lets the spare with the socket `spare` fork the shim. It takes that
 * descriptor over. It executes a shim if it is -1, if the spare has died or is too far behind, or
 * if `dir` is too long.
 */
int shim_spawn_with_spare(int binary_fd, int spare, const char *dir, int timeout_ms,
			  struct shim_client *c, struct shim_state *ret_state,
			  struct shim_fds *ret_fds, struct err *e);

/* ---- In the spare ---- */

struct shim_assignment {
	int channel, lock;
	int empty_mounts; /* from rootfs_empty_create(), or -1 */
};

enum shim_spare_result {
	SHIM_SPARE_FORKED,    /* in a new shim, which owns the descriptors in `ret` */
	SHIM_SPARE_CLOSED,    /* the spare must exit */
	SHIM_SPARE_EXHAUSTED, /* the spare must execute itself again */
};

/*
 * Forks a shim for each assignment. In the shim, the directory replaces the argument `dir`, so that
 * `ps` shows it. Returns an enum shim_spare_result, or -errno for a failure that the caller must
 * report on ret->channel.
 */
int shim_spare_serve(int socket, char *dir, struct shim_assignment *ret, struct err *e);
