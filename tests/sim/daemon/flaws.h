/*
 * Faults that were once in the product, or could be, put back one at a time: each must be found by
 * some seed. Calls between the product's files are led through flaws.c by the linker's --wrap, so
 * that nothing of them is in the product. Callers: main.c, which names them; disk.c.
 */
#pragma once

enum flaw {
	FLAW_NONE,
	FLAW_GROUP_FORGOTTEN, /* a follower passes over a change of the group that is committed */
	FLAW_LOG_SHORTER,     /* a disk loses the end of a log that it had stored */
	FLAW_HEARSAY,         /* a manager that others refuse deletes its log, whoever they are */
	FLAW_LEAVE_UNHEARD,   /* one that leaves does not wait until it has no vote */
	FLAW_SNAPSHOT_ANEW,   /* each refused heartbeat begins a member's snapshot again */
	FLAW_SECRETS_STAY,    /* who is no manager any more keeps its log */
	FLAW_PHANTOM_TASK,    /* after its start, a worker believes the status that it is sent */
	FLAW_BLIND_RECOVERY,  /* a recovery asks nobody, and every manager gives way to it */
	FLAW_COPY_TAKES_OVER, /* --force-new-cluster takes over, also on a copy */
	FLAW_REMOVED_LEADS,   /* workers follow a recovery on a removed manager */
	FLAW_STALL_KILLS,     /* a manager's stall counts against the workers */
	FLAW_TAKEOVER_RIVAL,  /* a take-over only gets the number after its backup's */
	FLAWS
};

extern enum flaw flaw;

/* By its name; FLAW_NONE for another. */
enum flaw flaw_named(const char *name);
