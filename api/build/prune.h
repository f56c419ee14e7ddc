/*
 * Pruning the build cache through the Engine API.
 */
#pragma once

#include "api/router.h"

struct engine;

/* Registers POST /build/prune. `engine` must outlive the router. */
void api_build_prune_add(struct api_router *r, struct engine *engine);
