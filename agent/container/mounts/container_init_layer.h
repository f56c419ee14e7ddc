/*
 * The read-only layer that all containers share, with /.dockerenv and /etc/mtab.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/*
 * Creates the layer unless it exists. Returns its path, which the
 * caller frees, or NULL after a failure. It blocks.
 */
char *container_init_layer_ensure(const struct engine *engine, struct err *err);
/* Ensures the layer and adds it to a snapshot's `lowers`. */
int container_init_layer(const struct engine *engine, struct strs *lowers, struct err *err);
