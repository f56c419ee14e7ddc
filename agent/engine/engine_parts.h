/*
 * What agent/network needs from the engine beyond engine.h.
 *
 * Keeping this small lets tests supply an engine that has networks and nothing else.
 */
#pragma once

#include "agent/engine/engine.h"

struct networks;
struct networks *engine_networks_of(struct engine *e);
void engine_networks_set(struct engine *e, struct networks *nets);
const struct engine_config *engine_config_of(struct engine *e);
/* Queues an operation that calls network_container_follow() if the container is running then. */
void engine_container_follow(struct engine *e, struct container *c);
