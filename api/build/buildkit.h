/*
 * The endpoints of BuildKit's protocol.
 */
#pragma once

#include "api/router.h"

struct engine;

/* Registers POST /grpc and POST /session. `engine` must outlive the router. */
void api_buildkit_add(struct api_router *r, struct engine *engine);
