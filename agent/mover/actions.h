/*
 * The actions that carry out orders. See activity.h.
 */
#pragma once

#include "agent/mover/activity.h"

/* Returns the action, or NULL if the order comes from a later version. */
const struct activity_action *activity_action_of(uint32_t action);

/*
 * Deletes the copies under `dir` that `keep` does not name, but turns a complete standby copy into
 * stale volumes. It blocks. No activity uses one of those copies meanwhile. It logs each failure,
 * continues with the next copy, and returns 0 or the last -errno. Adds the names of the stale
 * volumes to `created`.
 */
int copies_sweep(struct engine *engine, const char *dir, const struct strs *keep,
		 struct strs *created);
