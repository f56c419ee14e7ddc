/*
 * The classic build API, which the SDKs and the docker CLI without buildx use.
 */
#pragma once

#include "api/router.h"

struct engine;

/* Registers POST /build. `engine` must outlive the router. */
void api_classic_build_add(struct api_router *r, struct engine *engine);
