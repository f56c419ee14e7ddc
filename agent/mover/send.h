/*
 * The actions by which a slot's volumes travel from one node to another.
 */
#pragma once

#include "agent/mover/activity.h"

extern const struct activity_action receive_action, send_action, replicate_action;

/*
 * Has an active ORDER_REPLICATE send its final copy, because the host shuts down and no writer runs
 * or can start. On success it sets `result.final` and calls `sent`. Repeat this until it returns
 * true, which it also does after failures for LIMIT_FINAL_RETRY_MS.
 */
bool replicate_finish(struct activity *x, void (*sent)(struct activity *x));
