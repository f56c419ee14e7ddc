/*
 * Choosing a container's user namespace and its host IDs.
 *
 * The maps are part of the container's record, and a range is in use as long as any container has
 * it. There is no other state to store, release or repair. Call these functions on the event loop.
 */
#pragma once

#include "agent/container/container_donors.h"

/* Checks that the host can mount ID-mapped layers. It blocks briefly until it has succeeded once.
 */
int container_userns_probe(struct engine *engine, struct err *err);
/* Sets c->userns of a new container, which the caller must add to the index in the same turn. */
int container_userns_assign(struct engine *engine, struct container *c, struct err *err);
/* Refuses the settings that conflict with c->userns. The network mode must be resolved. */
int container_userns_check(const struct container *c, struct err *err);
/* Warns of bind mounts that the container probably cannot write to. */
void container_userns_warn(const struct container *c, struct strs *warnings);
/* Makes a starting container that has a user namespace use that of its donor instead. */
int container_userns_join(struct container *c, const struct container *donor, struct donor_fds *fds,
			  struct err *err);
