/*
 * Access to the host's builder. The API calls this on the event loop.
 */
#pragma once

#include "agent/engine/engine.h"

struct builder;

/* Returns the builder (builder/builder.h), which stays valid while one of its threads runs. */
struct builder *engine_builder(struct engine *engine);
