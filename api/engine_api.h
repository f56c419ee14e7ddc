/*
 * The host's part of the Engine API: containers, images, networks, volumes, events and the system.
 *
 * A handler parses the request, calls the engine and writes JSON. The daemon registers the routes
 * at startup. Families that also depend on the swarm take a struct api_swarm.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/router.h"

struct api_swarm; /* api/cluster/swarm.h */

/* Each of these registers a family of routes. `engine` and `swarm` must outlive the router. */
void api_containers_add(struct api_router *r, struct engine *engine);
void api_exec_add(struct api_router *r, struct engine *engine, struct api_swarm *swarm);
void api_images_add(struct api_router *r, struct engine *engine);
void api_networks_add(struct api_router *r, struct engine *engine, struct api_swarm *swarm);
void api_trace_add(struct api_router *r, struct api_swarm *swarm);
void api_volumes_add(struct api_router *r, struct engine *engine);
void api_system_add(struct api_router *r, struct engine *engine, struct api_swarm *swarm);
void api_events_add(struct api_router *r, struct engine *engine);
