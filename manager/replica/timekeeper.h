/*
 * The swarm's time: what the leader writes into the store and by which its cores wait for moments.
 * It goes on whatever the clock of this host does, stays near the middle of the managers' clocks,
 * and does not go back but when all of it was found to be ahead: then the moments in the store go
 * back with it. Called by the replica, on the loop thread.
 */
#pragma once

#include <stdbool.h>

#include "manager/controller/controller.h"
#include "manager/replica/clocks.h"
#include "manager/world/world.h"

/* So far ahead of the managers' clocks, for so long, and it is put back. */
#define TIMEKEEPER_AHEAD_NS (60 * 1000000000LL)
#define TIMEKEEPER_SURE_MS 10000
/* 1 January 2026: a clock that is behind this has never been set. */
#define TIMEKEEPER_FLOOR_NS (1767225600 * 1000000000LL)

/* In place; zeros but for `world`. */
struct timekeeper {
	const struct world *world;
	struct clocks clocks;
	bool timed;          /* `now_ns` is of this term */
	int64_t now_ns;      /* when it was last asked for, */
	uint64_t mono_ms;    /* by the monotonic clock */
	int64_t ahead_ns;    /* of the managers' clocks */
	uint64_t ahead_ms;   /* since when it is too far; 0: it is not */
	int64_t back_ns;     /* by how much the store's moments go back; 0: they do not */
	int back_kind;       /* where that stands */
	char back_after[64]; /* the id of the object before */
};

/* Another manager's clock. */
void timekeeper_hear(struct timekeeper *t, uint64_t member, int64_t wall_ns);
/* Leadership has come or gone: the next question begins from what the store holds. */
void timekeeper_reset(struct timekeeper *t);
int64_t timekeeper_now(struct timekeeper *t, const struct store *s);

/* What comes of a look at the time before the cores run. */
enum timekeeper_verdict {
	TIMEKEEPER_RIGHT,
	TIMEKEEPER_WRONG, /* moments are being put back: changes were added, or there is more to do
			   */
	TIMEKEEPER_MENDED /* that is done: the cores must begin anew, as they wait for moments */
};
enum timekeeper_verdict timekeeper_look(struct timekeeper *t, struct controller_step *step);
