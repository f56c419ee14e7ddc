/*
 * The part of a swarm update that concerns autolock.
 */
#pragma once

#include "manager/control/control.h"

/*
 * Creates, replaces or removes the unlock key of `cluster`, the updated copy that already has the
 * new spec, and raises its feature level if needed. Returns 0 or -EINVAL.
 */
int control_autolock_update(struct control *c, const struct control_request *r,
			    struct cluster *cluster, struct err *e);
