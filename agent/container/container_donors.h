/*
 * The containers whose namespaces or volumes another container uses, called its donors.
 *
 * Call these functions on the event loop.
 */
#pragma once

#include "agent/container/spec/container_namespaces.h"
#include "agent/engine/engine_impl.h"

/*
 * Resolves a new container's donors. It replaces their names in the namespace modes with IDs, and
 * puts the mounts of HostConfig.VolumesFrom into c->mounts for container_mounts_make(). Returns
 * -EINVAL or -ENOSYS.
 */
int container_donors_resolve(struct engine *engine, struct container *c, struct err *err);
/* Opens one namespace of a running donor into `fds`. */
int donor_open(const struct container *donor, enum namespace_kind kind, struct donor_fds *fds,
	       struct err *err);
/* Opens the user namespace of a running donor. Returns -EINVAL if another donor's differs. */
int donor_user_open(const struct container *donor, struct donor_fds *fds, struct err *err);
void donor_fds_done(struct donor_fds *fds);
