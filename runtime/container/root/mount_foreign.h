/*
 * Bind mounts whose source is in another mount namespace.
 *
 * Containers that share an IPC namespace also share /dev/shm. That tmpfs exists only in its owner's
 * mount namespace, and the kernel clones a mount only for a caller in the same namespace.
 */
#pragma once

#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* A bind mount option. Its value is the path of the mount namespace that holds the source. */
#define MOUNT_FOREIGN_OPTION "x-shoal.namespace="

/* Returns the value of the mount's MOUNT_FOREIGN_OPTION, or NULL. */
const char *mount_foreign_namespace(const struct spec_mount *m);
/*
 * Creates a detached, non-recursive bind mount of `path` in that namespace, without following
 * symlinks. Returns a descriptor or -errno. The caller must be single-threaded, and must exit after
 * a failure, because it may be left in the other namespace.
 */
int mount_foreign_clone(const char *namespace_path, const char *path, struct err *e);
