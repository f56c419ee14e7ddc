/*
 * Limits in an update of a container.
 *
 * In the `changes` of engine_container_update(), a list of devices replaces the container's list
 * if its `v` is not NULL. An empty list can thus remove all entries.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * Removes the limits that this host cannot apply from `changes`, and adds a warning for each.
 * Returns -EINVAL for a limit that is refused instead.
 */
int engine_update_discard(struct host_config *changes, struct strs *warnings, struct err *e);
