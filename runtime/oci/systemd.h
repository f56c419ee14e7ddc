/*
 * The systemd cgroup driver (--systemd-cgroup).
 *
 * A container's cgroup is a transient scope that systemd creates and delegates, so that systemd
 * leaves the cgroup and its limits alone. If systemd is not running, callers create the cgroups
 * directly, at the paths that systemd would use.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* Returns true if systemd is running, like sd_booted(3). */
bool systemd_is_running(void);

/*
 * Resolves a cgroupsPath "slice:prefix:name" to a unit name and a cgroup path; the caller frees
 * both. The path is below the cgroup of the system manager or, unless we are the host's root, of
 * the user's manager.
 */
int systemd_find(const char *cgroups_path, char **ret_unit, char **ret_path, struct err *e);

/*
 * A scope exists only while it has a process, so this starts a holder process, creates the scope
 * around it and waits until it is active. Returns -EEXIST if the unit already exists.
 */
int systemd_scope_begin(const char *unit, const char *path, const char *description,
			const struct spec_resources *r, pid_t *ret_holder, struct err *e);
/*
 * Returns true if systemd must move the init into the scope. That is so on v1, where systemd has a
 * hierarchy of its own, and for an unprivileged user, whose process may be outside the delegated
 * subtree.
 */
bool systemd_places(void);
/* Moves a process into the scope. On v1, call it before the process joins any cgroup itself. */
int systemd_scope_attach(const char *unit, pid_t pid, struct err *e);
/* Kills the holder, unless it is 0. If the scope has no other process, systemd removes it. */
void systemd_holder_kill(pid_t *holder);

/* Updates the unit's limits, so that systemd does not restore the old ones on its next reload. */
int systemd_update(const char *unit, const struct spec_resources *r, struct err *e);
/*
 * Stops the unit and clears its failed state. A missing unit is not an error. A unit with a
 * different description belongs to someone else and is left alone.
 */
int systemd_stop(const char *unit, const char *description, struct err *e);
