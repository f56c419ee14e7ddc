/*
 * ORDER_VERIFY. See "Verifications" in README.md.
 */
#pragma once

#include "agent/mover/activity.h"

extern const struct activity_action verify_action;

/*
 * Removes the containers of an earlier daemon's verifications, once the engine has opened. `dir` is
 * the mover's directory.
 */
void verify_containers_remove(struct engine *engine, const char *dir);
