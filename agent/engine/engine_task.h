/*
 * The link between a container and its task. Call this on the event loop.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * Replaces the ID under which engine_container_of_task() finds the container, and appends what the
 * new ID adds to the old one to its name. `task` is copied, and must begin with the old ID. This
 * waits until the container has released its addresses and volumes, so that another container can
 * take its place afterwards. Fails with -EBUSY if it is running.
 */
void engine_container_set_aside(struct engine *engine, struct container *c, const char *task,
				engine_done done, void *arg);
