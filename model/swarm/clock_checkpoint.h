/*
 * The stored uptime of the swarm. See manager/replica/uptime.h.
 */
#pragma once

#include "model/swarm/object.h"
#include "model/value/clock_mark.h"

#define CLOCK_CHECKPOINT_ID "clock" /* of the only object of KIND_CLOCK */

/* KIND_CLOCK. A swarm has it from its first lifetime or step of the date on. */
struct clock_checkpoint {
	struct object o;
	int64_t date;           /* the cluster time of the checkpoint */
	struct clock_mark mark; /* at that time */
	struct table_rest *rest;
};
extern const struct table clock_checkpoint_table;
