/*
 * Waiting for another call or connection. An event is a struct cancel that is set when it happens.
 */
#pragma once

#include "base/cancel.h"

#define EVENT_FOREVER UINT64_MAX

/* Returns 0 once `event` is set, -ECANCELED if `cancel` is set first, or -ETIMEDOUT after `ms`. */
int event_wait(struct cancel *event, struct cancel *cancel, uint64_t ms, struct err *e);
