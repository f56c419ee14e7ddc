/*
 * Measuring the swarm's uptime, which gives each moment its mark (model/value/clock_mark.h).
 *
 * The leader stores a checkpoint at regular intervals, and after each step of the date. Every
 * manager continues from the last one that it has applied, with its own monotonic clock. An
 * election therefore loses no time, and a restart never counts more than has passed.
 */
#pragma once

#include "manager/store/changes.h"
#include "manager/store/store.h"
#include "model/swarm/clock_checkpoint.h"

/* The first mark. Its nanosecond of downtime distinguishes every mark from a missing one. */
#define UPTIME_ORIGIN ((struct clock_mark){.downtime = 1})

/* Initialise it by zeroing it. */
struct uptime {
	bool started;           /* there is a checkpoint to continue from */
	bool confirmed;         /* this manager has measured up to it, and so missed no downtime */
	int64_t date_ns;        /* of that checkpoint */
	struct clock_mark mark; /* likewise */
	uint64_t mono_ms;       /* when it was applied */
	int64_t downtime_ns;    /* by how much the clocks had passed its date then */
};

/*
 * Continues from a checkpoint, which is applied when the managers' clocks show `now_ns`. `own`
 * means that this manager is the leader that has written it.
 */
void uptime_resume(struct uptime *u, const struct clock_checkpoint *from, bool own, int64_t now_ns,
		   uint64_t mono_ms);
/*
 * Counts the whole advance of the date as downtime, unless the uptime is confirmed. Call it when
 * the clock from which the downtime was computed may have been behind.
 */
void uptime_downtime_revise(struct uptime *u, int64_t now_ns, uint64_t mono_ms);
/* Returns the mark of the current time. */
struct clock_mark uptime_mark(const struct uptime *u, int64_t now_ns, uint64_t mono_ms);
/* Returns whether the leader should store a checkpoint. */
bool uptime_checkpoint_is_due(const struct uptime *u, const struct store *s, int64_t now_ns,
			      uint64_t mono_ms);
void uptime_checkpoint_add(const struct uptime *u, const struct store *s, int64_t now_ns,
			   uint64_t mono_ms, struct changes *out);
