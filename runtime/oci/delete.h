/*
 * Deleting a container, for `delete` and for a foreground `run`.
 */
#pragma once

#include "runtime/oci/state.h"

/*
 * Kills the container's remaining processes, removes its cgroup and state, then runs the poststop
 * hooks of `spec` (may be NULL). A failed hook is only a warning. Pass the cgroup as `group` if it
 * is already open, or NULL to have it looked up.
 */
int oci_delete_container(const struct oci *o, struct oci_container *c, const struct spec *spec,
			 const struct cgroup *group, struct err *e);
