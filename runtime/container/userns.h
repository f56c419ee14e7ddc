/*
 * User namespaces.
 *
 * These functions write the ID maps of a user namespace and create namespaces that exist only to
 * carry the maps of an ID-mapped mount. The cgroup, root and launch modules all depend on them, so
 * they belong to none of those.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/container/spec/spec.h"

/*
 * Writes the ID maps of the user namespace of `pid`, a child of the caller. Root writes any map
 * directly. Other users can write only a map of their own ID, and run newuidmap and newgidmap for
 * anything else.
 */
int userns_write_maps(pid_t pid, const struct spec_id_maps *uids, const struct spec_id_maps *gids,
		      struct err *e);
/* Creates a user namespace with these maps and no processes. Returns a descriptor or -errno. */
int userns_create(const struct spec_id_maps *uids, const struct spec_id_maps *gids, struct err *e);
/* Returns the host's ID for `id`, or -1 if it is not mapped. */
int64_t userns_host_id(const struct spec_id_maps *maps, int64_t id);
/*
 * Sets the IDs with which the calling thread creates files, and keeps its capabilities. Even root
 * can create files on an ID-mapped mount only with IDs that are in the map.
 */
int userns_set_fs_ids(uid_t uid, gid_t gid, struct err *e);
void userns_reset_fs_ids(void);
/* Switches to UID and GID 0 of the current user namespace and drops supplementary groups. */
int userns_become_root(struct err *e);
/*
 * Returns true if the caller is unprivileged on the host: not root, or root only in a user
 * namespace. Such a caller can create cgroups only in a delegated subtree and cannot load a device
 * filter. Its containers are safe without one, because they cannot create device nodes and the
 * host's nodes keep their permissions.
 */
bool userns_is_unprivileged(void);
