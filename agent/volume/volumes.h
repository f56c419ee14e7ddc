/*
 * What the volumes of a host offer to the containers' room. What users may ask of volumes is in
 * engine.h.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/* Tells those who watch events. `more` (may be NULL) are attributes besides the driver. */
void volume_event_emit(struct engine *e, const char *name, const char *action,
		       const struct strmap *more);
