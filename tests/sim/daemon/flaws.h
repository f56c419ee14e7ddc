/*
 * Bugs that can be injected into the daemons, one at a time. Some seed must detect each.
 *
 * The linker's --wrap redirects calls between the product's files to flaws.c, so the product
 * contains none of this. Bugs of the engine are injected where the engine is simulated.
 */
#pragma once

enum flaw {
	FLAW_NONE,
	FLAW_GROUP_FORGOTTEN,  /* a follower ignores a committed configuration change */
	FLAW_LOG_SHORTER,      /* a disk loses the end of a synced log */
	FLAW_HEARSAY,          /* a manager deletes its log when any peer rejects it */
	FLAW_LEAVE_UNHEARD,    /* a manager leaves without waiting to lose its vote */
	FLAW_SNAPSHOT_ANEW,    /* each rejected heartbeat restarts the snapshot transfer */
	FLAW_SECRETS_STAY,     /* a former manager keeps its log */
	FLAW_PHANTOM_TASK,     /* a restarted worker trusts the task status that it is sent */
	FLAW_BLIND_RECOVERY,   /* a recovery skips its preflight check, and all managers yield */
	FLAW_COPY_TAKES_OVER,  /* --force-new-cluster takes over, also on a copy */
	FLAW_REMOVED_LEADS,    /* workers follow a recovery on a removed manager */
	FLAW_STALL_KILLS,      /* a manager's stall counts against the workers */
	FLAW_OVERLOAD_KILLS,   /* so does the time in which it is overloaded */
	FLAW_TAKEOVER_RIVAL,   /* a takeover's generation number is only its backup's plus one */
	FLAW_PROMOTED_PLAIN,   /* a promoted manager ignores the unlock key in its certificate */
	FLAW_ROOT_KEY_STAYS,   /* the state keeps a root key that was left to an external CA */
	FLAW_LAG_REMOVES,      /* a restarted worker obeys a lagging follower */
	FLAW_RESTORE_REMOVES,  /* a worker removes the tasks that a restored state never had */
	FLAW_RESTART_REMOVES,  /* a local restart removes the crashed container */
	FLAW_CRASH_UNREPORTED, /* a task's status omits the crashes before local restarts */
	FLAW_ENDED_EARLY,      /* a task ends before its volumes are released */
	FLAW_DISK_UNREPORTED,  /* a worker does not report that its disk is unwritable */
	FLAW_IMPACT_QUORUM,    /* a prediction counts managers that are down */
	FLAW_IMPACT_ROOM,      /* a prediction ignores what running tasks hold */
	FLAW_IMPACT_RESTART,   /* a prediction ignores restart policies */
	FLAW_IMPACT_IMAGE,     /* a prediction assumes that every image is available */
	FLAW_IMPACT_ORIGINALS, /* a prediction does not query the managers for images */
	FLAW_IMPACT_HASTE,     /* a prediction expects fast detection with two nodes */
	FLAWS
};

extern enum flaw flaw;

/* Returns the bug with this name, or FLAW_NONE. */
enum flaw flaw_named(const char *name);
