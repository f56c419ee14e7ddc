/*
 * The mover's state machines: the life cycle of an activity, the saving of the file of orders, the
 * sweep of unused copies, and the node's trust in its state.
 *
 * Each phase changes only through its NAME_apply() function, which follows a table in
 * mover_phase.c. An illegal event is a bug, and aborts the process. NAME_next() returns the phase
 * that follows an event, or the number of phases if the event is illegal.
 */
#pragma once

/* ---- An activity ---- */

enum activity_phase {
	ACTIVITY_NEW,         /* ordered, and never started */
	ACTIVITY_LOADED,      /* read from the file, so an earlier daemon may have carried it out */
	ACTIVITY_CONFIRMED,   /* loaded, and a manager has sent the order again */
	ACTIVITY_ACTIVE,      /* between start() and activity_end() */
	ACTIVITY_STOPPING,    /* likewise, after stop() */
	ACTIVITY_INTERRUPTED, /* stopped without a result; it will be started again */
	ACTIVITY_ENDED,       /* its result is final */
	/* The remaining ones are no longer ordered. */
	ACTIVITY_WITHDRAWING, /* between stop() and activity_end() */
	ACTIVITY_WITHDRAWN,   /* without a result; it is started again only to release a lease */
	ACTIVITY_OBSOLETE,    /* with a result */
	ACTIVITY_PHASES
};

enum activity_event {
	ACTIVITY_ON_ORDER, /* a manager has sent the order again */
	ACTIVITY_ON_START,
	ACTIVITY_ON_STOP,     /* the order or the link has changed, or the daemon exits */
	ACTIVITY_ON_WITHDRAW, /* the latest orders do not contain it */
	ACTIVITY_ON_STOPPED,  /* the action has ended without a result */
	ACTIVITY_ON_RESULT,   /* the action's, a refusal, or one from the file */
	ACTIVITY_EVENTS
};

enum activity_phase activity_phase_next(enum activity_phase phase, enum activity_event event);
void activity_phase_apply(enum activity_phase *phase, enum activity_event event);

/* ---- The file of orders ---- */

enum save_phase {
	SAVE_DONE, /* the file is current */
	SAVE_DUE,
	SAVE_WRITING,
	SAVE_WRITING_DUE, /* what is being written is already out of date */
	SAVE_FAILED,      /* it waits to retry */
	SAVE_RETRYING,
	SAVE_RETRYING_DUE,
	SAVE_PHASES
};

enum save_event {
	SAVE_ON_CHANGE,
	SAVE_ON_NEW_ORDER, /* a change that an earlier failure must neither delay nor fail */
	SAVE_ON_START,
	SAVE_ON_SUCCESS,
	SAVE_ON_FAILURE,
	SAVE_EVENTS
};

enum save_phase save_phase_next(enum save_phase phase, enum save_event event);
void save_phase_apply(enum save_phase *phase, enum save_event event);

/* ---- The sweep ---- */

enum sweep_phase {
	SWEEP_AWAITING_ORDERS, /* none have come since the daemon started */
	SWEEP_DONE,
	SWEEP_DUE,
	SWEEP_RUNNING,
	SWEEP_RUNNING_DUE, /* another one must follow */
	SWEEP_FAILED,      /* it waits to retry */
	SWEEP_PHASES
};

enum sweep_event {
	SWEEP_ON_ORDERS,
	SWEEP_ON_CHANGE, /* a copy may have become unused */
	SWEEP_ON_START,
	SWEEP_ON_SUCCESS,
	SWEEP_ON_FAILURE,
	SWEEP_EVENTS
};

enum sweep_phase sweep_phase_next(enum sweep_phase phase, enum sweep_event event);
void sweep_phase_apply(enum sweep_phase *phase, enum sweep_event event);

/* ---- Trust. It is stored, and tasks start on local volumes only with TRUST_FULL ---- */

enum trust_phase {
	TRUST_FULL,
	TRUST_LOST,     /* the file was unreadable, so unknown leases may bind the node */
	TRUST_OUTDATED, /* the managers' state is older than the node's, which ignores their orders
			 */
	TRUST_LOST_OUTDATED,
	TRUST_PHASES
};

enum trust_event {
	TRUST_ON_FILE_LOST,
	TRUST_ON_RECOVERED, /* all ordered leases are in force, and all retirements have ended */
	TRUST_ON_OLD_ORDERS,
	TRUST_ON_TAKEOVER, /* also when the node leaves its swarm */
	TRUST_EVENTS
};

enum trust_phase trust_phase_next(enum trust_phase phase, enum trust_event event);
void trust_phase_apply(enum trust_phase *phase, enum trust_event event);
