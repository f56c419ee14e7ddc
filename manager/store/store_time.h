/*
 * What the store knows about its objects' timestamps without visiting them.
 */
#pragma once

#include "manager/store/store.h"
#include "model/swarm/clock_checkpoint.h"

/*
 * Returns an upper bound (ns) of `updated` over all objects of a store that is not a fork. It may
 * come from an object that has been replaced or deleted, so it can differ between managers.
 */
int64_t store_updated_bound(const struct store *s);

/* Returns the last checkpoint of the swarm's uptime, or NULL. */
static inline const struct clock_checkpoint *store_clock_checkpoint(const struct store *s)
{
	return (const struct clock_checkpoint *)store_get(s, KIND_CLOCK, CLOCK_CHECKPOINT_ID);
}

/* Returns its mark, which is out of date for a few seconds after a step of the clocks. */
static inline struct clock_mark store_clock_mark(const struct store *s)
{
	const struct clock_checkpoint *c = store_clock_checkpoint(s);

	return c ? c->mark : (struct clock_mark){0};
}
