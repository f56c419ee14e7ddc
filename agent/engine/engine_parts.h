/*
 * What agent/network needs from the engine beyond its public interface.
 *
 * Keeping this small lets tests supply an engine that has networks and nothing else.
 */
#pragma once

#include "agent/engine/engine.h"

struct networks;
struct networks *engine_networks_of(struct engine *engine);
void engine_networks_set(struct engine *engine, struct networks *nets);
const struct engine_config *engine_config_of(struct engine *engine);
