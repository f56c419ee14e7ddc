/*
 * Limits of moves, backups and standby copies (docs/design/volumes.md).
 */
#pragma once

/* Slots with backups or a standby that no label asks for are added only below this number. */
#define LIMIT_DEFAULT_SLOTS 1500u
#define LIMIT_DATA_SLOTS 2000u      /* slots of a swarm with a backup, a standby or an operation */
#define LIMIT_SLOT_VOLUMES 16u      /* volumes of one such slot */
#define LIMIT_SLOT_PATHS 64u        /* host directories and files in its backups */
#define LIMIT_SLOT_VOLUME_NAME 200  /* bytes of their names, which leaves room for a suffix */
#define LIMIT_SLOT_CLEANUPS 16u     /* unfinished cleanups of one slot on its former nodes */
#define LIMIT_GROUP_SLOTS 32u       /* slots that share volumes, and are treated as one */
#define LIMIT_PARTNER_REPLICAS 8u   /* replicas of one volume that choose their node together */
#define LIMIT_VOLUME_ORDERS 8192u   /* orders of one node, and results in one report */
#define LIMIT_VOLUME_GREETINGS 256u /* streams from other nodes that have not named an order */

#define LIMIT_OPERATION_KEPT_S 86400 /* how long a slot remembers an operation that has ended */
#define LIMIT_COPYING_DOWN_S 60      /* how long a copy or backup waits for a node that is down */
#define LIMIT_ORDER_RETRY_S \
	10 /* delay before a cleanup or lease that has failed is ordered again */

#define LIMIT_BACKUP_COMMAND 4096  /* bytes of the label shoal.backup.command */
#define LIMIT_BACKUP_RETRIES 2     /* further attempts after a scheduled backup has failed */
#define LIMIT_BACKUP_RETRY_S 600   /* delay before each */
#define LIMIT_BACKUP_FIRST_S 900   /* a first backup's wait for the task, or a label's schedule */
#define LIMIT_BACKUP_NIGHT_H 6     /* hours after midnight over which default backups are spread */
#define LIMIT_SNAPSHOT_PAUSE_S 600 /* the longest pause that a service may allow */
/* A freeze waits this long, in addition to its limit, for what else its containers are doing. */
#define LIMIT_FREEZE_WAIT_MS 5000

#define LIMIT_STANDBY_INTERVAL_S 86400 /* the longest interval between two updates of a copy */
#define LIMIT_STANDBY_DOWN_S 600 /* how long a standby's node is down before another is chosen */
#define LIMIT_STANDBY_UNFIT_S 60 /* the same, for a node on which the task does not fit */
#define LIMIT_STANDBY_ORPHANED_S 600 /* how long a removed service's copy waits for a new name */
/* A copy is outdated after this many intervals, but not before the time below. */
#define LIMIT_STANDBY_INTERVALS 3
#define LIMIT_STANDBY_AGE_S 300

#define LIMIT_WRITER_LEASE_MS 13000 /* how long a grant lets containers write */
#define LIMIT_WRITER_MARGIN_MS 2000 /* the standby's further wait, for the kill and clock rates */
#define LIMIT_WRITER_OVERDUE_MS                                          \
	3000 /* time without a grant before a node asks to end its lease \
	      */
/* After its own start, a standby that has had no request waits this long for the slot's node. */
#define LIMIT_WRITER_BOOT_MS 120000

/* How long a host's shutdown waits for the last copies, once their writers have stopped. */
#define LIMIT_SHUTDOWN_COPY_MS 120000
/* How long it first waits for the standbys to store the announcement of the shutdown, */
#define LIMIT_SHUTDOWN_ANNOUNCE_MS 2000
/* and at the end for the managers to record the copies and to fail the slots over. */
#define LIMIT_SHUTDOWN_REPORT_MS 5000
