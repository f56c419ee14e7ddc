/*
 * The running containers, for callers whose work must not grow with the stopped ones.
 */
#pragma once

#include "agent/engine/engine.h"

/* Returns those that are running or restarting, newest first. The caller frees only the array. */
struct container **engine_running_containers(struct engine *engine, size_t *ret_n);
