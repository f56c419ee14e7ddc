/*
 * A published port's target belongs to the program: when it changes, tasks that are to be replaced
 * keep the one that they had, and the others follow at once. Pure; called by service_spec.c.
 */
#pragma once

#include "manager/store/store.h"

/* Sets s->kept and its endpoint's targets. `s` has a new specification, not yet in `view`. */
void service_targets_change(struct service *s, const struct store *view);
