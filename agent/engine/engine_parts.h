/*
 * All that the networks know of the engine besides engine.h: its settings, and where it keeps their
 * part. So tests can give them an engine that has networks and nothing else.
 */
#pragma once

#include "agent/engine/engine.h"

struct networks;
struct networks *engine_networks_of(struct engine *e);
void engine_networks_set(struct engine *e, struct networks *nets);
const struct engine_config *engine_config_of(struct engine *e);
/* Has network_container_follow() called after the container's other operations, if it runs then. */
void engine_container_follow(struct engine *e, struct container *c);
