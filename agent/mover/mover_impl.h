/*
 * The mover's state, which mover.c and errand.c share.
 */
#pragma once

#include "agent/mover/errand.h"

/* It exists only once the node has had orders. */
struct mover_state {
	struct engine *engine;
	char *dir;                    /* DATA-ROOT/volumes/.mover */
	struct volume_orders context; /* the latest orders, without their list */
	bool has_orders;              /* it has had some since the daemon started */
	/* Both are stored, and keep tasks from starting on local volumes. */
	bool lost;     /* the file was unreadable, so it may not know all leases that bind it */
	bool outdated; /* the managers' state is older than `context`, so it ignores their orders */
	struct errand *errands;
	size_t stopping;  /* those in ERRAND_STOPPING */
	uv_timer_t timer; /* runs `step` */
	uv_timer_cb step;
	uint64_t reported_ms;
	bool report_due, report_urgent;

	struct job save; /* writes `saving` */
	struct buf saving;
	bool is_saving, unsaved;
	uint64_t save_after_ms; /* set after a failure, which `save.err` describes */

	struct job sweep; /* removes the copies that `sweep_keep` does not name */
	struct strs sweep_keep;
	bool is_sweeping, sweep_due;

	/* By clock_boot_ms(): no earlier than the daemon's start, and each lease's latest grant. */
	uint64_t opened_ms;
	MAP_OF(uint64_t) granted_ms;

	struct greeting *greetings; /* accepted streams that have not named their order yet */
};

struct mover {
	struct engine_mover_link link; /* `hub` is NULL while there is none */
	struct mover_state *state;
};

/* Runs mover.c's next step from the event loop, within `ms`. */
void mover_wake(struct mover_state *m, uint64_t ms);
/* Closes the streams that no errand has taken yet (mover_accept.c). */
void greetings_close(struct mover_state *m);
