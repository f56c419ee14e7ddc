/*
 * Cluster time: the time that the leader writes into the store and uses for deadlines.
 *
 * It advances with the monotonic clock, whatever this host's wall clock does, and stays close to
 * the median of the managers' clocks. While it is ahead of them, it runs slower. It goes backwards
 * only if it is found to be far ahead, and the timestamps in the store are then moved back with it.
 * Lifetimes do not depend on it, because they are measured in uptime (uptime.h).
 * The replica calls this on the event loop.
 */
#pragma once

#include <stdbool.h>

#include "manager/controller/controller.h"
#include "manager/replica/clocks.h"
#include "manager/replica/uptime.h"
#include "manager/world/world.h"

/* While the cluster time is ahead, it loses one second in this many. */
#define TIMEKEEPER_SLEW 10
/* The cluster time is set back once it has been this far ahead for this long. */
#define TIMEKEEPER_AHEAD_NS (60 * 1000000000LL)
#define TIMEKEEPER_CONFIRM_MS 10000
/* A step forward by more than this is a jump, and not time that has elapsed. */
#define TIMEKEEPER_JUMP_NS (5 * 1000000000LL)
/* 1 January 2026. A clock that shows an earlier time has never been set. */
#define TIMEKEEPER_EARLIEST_NS (1767225600 * 1000000000LL)

/* Initialise by zeroing it and setting `world`. */
struct timekeeper {
	const struct world *world;
	struct clocks clocks;
	struct uptime uptime;
	bool timed;          /* `now_ns` has been initialised in this term */
	size_t read_kinds;   /* until then: how many kinds of object have been read */
	char read_after[64]; /* the ID of the last object read of the next kind */
	int64_t now_ns;      /* the last time returned */
	uint64_t mono_ms;    /* the monotonic time at that moment */
	struct time_gap gap; /* the latest election or forward jump */
	int64_t ahead_ns;    /* how far it is ahead of the managers' clocks */
	uint64_t ahead_ms;   /* since when it has been too far ahead; 0 if it is not */
	int64_t back_ns;     /* the correction being applied to the store; 0 if none */
	int back_kind;       /* the kind of object being corrected */
	char back_after[64]; /* the ID of the last corrected object */
};

/* Records another manager's wall clock. */
void timekeeper_record_clock(struct timekeeper *t, uint64_t member, int64_t wall_ns);
/* Call on every manager when it has applied a checkpoint of the uptime. Accepts NULL. */
void timekeeper_checkpoint_applied(struct timekeeper *t, const struct clock_checkpoint *c,
				   bool leading);
/* Returns the mark of `now_ns`, which is the current time. */
struct clock_mark timekeeper_mark(const struct timekeeper *t, int64_t now_ns);
/* Returns whether timekeeper_check() has work to do. Call timekeeper_now() first. */
bool timekeeper_is_due(const struct timekeeper *t, const struct store *s);
/* Call when leadership changes. The next timekeeper_now() starts from the store's timestamps. */
void timekeeper_reset(struct timekeeper *t);
/*
 * Reads the next slice of those timestamps, so that timekeeper_now() need not read them all at
 * once. Returns true while there are more. None is read if the clocks have passed them all.
 */
bool timekeeper_read(struct timekeeper *t, const struct store *s);
/* Returns the cluster time in nanoseconds since the epoch. */
int64_t timekeeper_now(struct timekeeper *t, const struct store *s);

/* The result of timekeeper_check(). */
enum timekeeper_verdict {
	TIMEKEEPER_RIGHT,
	TIMEKEEPER_WRONG,    /* a correction or a checkpoint is in progress */
	TIMEKEEPER_CORRECTED /* it is complete; the controllers must recompute their deadlines */
};
/* Checks the time before the controllers run, and adds corrections and checkpoints to `step`. */
enum timekeeper_verdict timekeeper_check(struct timekeeper *t, struct controller_step *step);
