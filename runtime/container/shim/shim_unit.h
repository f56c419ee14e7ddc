/*
 * The systemd unit of the processes that outlive the daemon.
 *
 * systemd signals a unit by its cgroup, and orders only units at a shutdown. So shims, their
 * helpers and HAProxy run in the cgroup of deploy/shoal-containers.service, which is delegated,
 * instead of that of shoald.service. A daemon that does not run as that service moves nothing.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

#define SHIM_UNIT "shoal-containers.service"

/*
 * Finds the unit, and moves the processes that earlier daemons have left in the daemon's cgroup
 * there. The daemon calls it once, before it has threads or children. Returns how many it has
 * moved, or -ENOENT if the daemon is shoald.service but the unit is not running.
 */
int shim_unit_adopt(struct err *e);
/* Returns the environment entry that tells a child about the unit, or NULL. */
const char *shim_unit_env(void);

/*
 * Forks a single-threaded caller into the unit that its environment names, if any. A container must
 * be able to start without the unit, so this and shim_unit_join() ignore a failure to enter it.
 */
pid_t shim_unit_fork(void);
/* Returns whether shim_unit_fork() has found a unit. */
bool shim_unit_is_entered(void);
/* Moves a single-threaded caller there, which takes some milliseconds longer. */
void shim_unit_join(void);
