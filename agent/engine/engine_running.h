/*
 * The running containers, for callers whose work must not grow with the stopped ones.
 */
#pragma once

#include "agent/engine/engine.h"

/* Like engine_containers(), but returns only those that are running or restarting. */
struct container **engine_running_containers(struct engine *engine, size_t *ret_n);
