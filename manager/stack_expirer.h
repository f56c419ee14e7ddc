/*
 * Removing the stacks that have expired.
 *
 * The leader sends a removal that is valid only for the record that it has read. The lifetime is
 * measured in uptime, so a step of the clocks does not change the time that is left.
 */
#pragma once

#include "manager/member/member.h"
#include "manager/store/idset.h"

/* Initialise it by zeroing it and setting `manager`. */
struct stack_expirer {
	struct manager *manager;
	struct world_timer timer;
	struct idset stacks;       /* `number` is the monotonic time of a retry in ms, or 0 */
	struct manager_call *call; /* one request is in flight at a time */
	char *stack;               /* which that request is about */
};

/* Call it for each change of a KIND_STACK, and with `old` NULL for all when leadership changes. */
void stack_expirer_note(struct stack_expirer *x, const struct object *old,
			const struct object *cur);
void stack_expirer_done(struct stack_expirer *x);
