/*
 * The volume module's interface to agent/container. Its public one is in agent/engine/engine.h.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/* Emits a volume event. `more` holds attributes besides the driver, and may be NULL. */
void volume_event_emit(struct engine *e, const char *name, const char *action,
		       const struct strmap *more);
