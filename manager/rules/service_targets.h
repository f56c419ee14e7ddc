/*
 * Target ports during an update.
 *
 * A published port's target depends on the application. When it changes, tasks that are due to be
 * replaced keep their old target, and all others switch at once.
 */
#pragma once

#include "manager/store/store.h"

/* Updates s->kept and the endpoint's targets. `s` has a new spec that is not in `view` yet. */
void service_targets_change(struct service *s, const struct store *view);
