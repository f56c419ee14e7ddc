/*
 * Waiting until a change is durable. A part of the engine's public interface (engine.h), for the
 * API. Only engine_container_rename() needs it: operations with a callback wait by themselves.
 */
#pragma once

#include "agent/engine/engine.h"

/* Calls `done` once the container's record would survive power loss. `c` may be gone by then. */
void engine_container_sync(struct engine *e, struct container *c, engine_done done, void *arg);
