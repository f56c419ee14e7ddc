/*
 * Limits of Raft, the store, its backups and its watchers.
 */
#pragma once

#define LIMIT_ENTRY (1536u << 10)       /* bytes of a raft entry */
#define LIMIT_SNAPSHOT (1u << 30)       /* bytes of a snapshot of the store */
#define LIMIT_RAFT_SEND (8u << 20)      /* bytes of entries in one go to one follower */
#define LIMIT_MANAGERS 32               /* members of the raft group */
#define LIMIT_HOSTS_ASKED 256           /* hosts that one manager asks whether they are there */
#define LIMIT_BATCH 10000               /* changes of a raft entry */
#define LIMIT_PROPOSALS 10000           /* writes that wait for a place in an entry */
#define LIMIT_OLD_LOGS 3                /* raft logs that are kept after a recovery */
#define LIMIT_ANCESTORS 16              /* earlier generations that a swarm remembers */
#define LIMIT_SURVEY_MS 1500            /* for the other managers to answer before a recovery */
#define LIMIT_CALLS 16                  /* nodes that a recovered swarm's leader calls at once */
#define LIMIT_BACKUP_PIECE (256u << 10) /* bytes of a backup that are sealed together */
#define LIMIT_BACKUP_HEAD (16u << 10)   /* bytes of what stands before them */
#define LIMIT_REMOVED_IN_ONE 500 /* removed nodes that are kept in one object, for old managers */

#define LIMIT_WATCH_CHANGES 16384     /* changes that are remembered; more than LIMIT_BATCH */
#define LIMIT_WATCH_BYTES (16u << 20) /* bytes of their objects */
