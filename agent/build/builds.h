/*
 * Startup and shutdown of the builder, for agent/host.c.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/* Opens the builder and its cache. It blocks. */
int builds_open(struct engine *engine, struct err *err);
/* Makes the builder usable once the rest of the engine is open, and cleans up after a crash. */
void builds_start(struct engine *engine);
/* Cancels all builds, and holds the engine until they have ended and the builder is closed. */
void builds_close(struct engine *engine);
/* Call this once nothing holds the engine. Accepts NULL. */
void builds_free(struct builds *b);
