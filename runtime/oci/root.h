/*
 * The root mount of a container without its own mount namespace.
 *
 * Such a root is mounted in the host's namespace, so it outlives the container and must be
 * unmounted explicitly.
 */
#pragma once

#include "runtime/oci/state.h"

/* Records the mount that `path` is currently on. Call it before creating the container. */
int root_record(const struct oci_container *c, const char *path, struct err *e);
/* Unmounts the container's root once its processes are gone. Returns 0 if there is none. */
int root_release(const struct oci_container *c, struct err *e);
