/*
 * Limits of jailed tools, and of the backups and restores that use restic.
 */
#pragma once

#define LIMIT_TOOL_SETTINGS (1u << 20) /* bytes of a jail's mounts, files and variables */
#define LIMIT_TOOL_TMP "size=2g"       /* its /tmp, where restic collects packs of up to 128 MB */
#define LIMIT_TOOL_LINE (16u << 10)    /* bytes of a line of output; a longer one is dropped */
#define LIMIT_TOOL_ERRORS 300u         /* bytes of stderr in an error message */
#define LIMIT_TOOL_EXIT_MS 3000        /* time between SIGINT and SIGKILL */
/* A tool has stalled if, in an interval, it reads less and uses a smaller part of one CPU. */
#define LIMIT_TOOL_STALL_BYTES 1024u
#define LIMIT_TOOL_STALL_PART 100u

#define LIMIT_RESTIC_STALL_S 60        /* that interval for a server */
#define LIMIT_RESTIC_PATH_STALL_S 900  /* and for a path, where deleting files reads nothing */
#define LIMIT_RESTIC_LOCK_S 2100       /* wait for a lock; to restic, one is stale after 1800 s */
#define LIMIT_RESTIC_LOCK_SKEW_S 3600  /* how far the clock of a lock's holder may be behind */
#define LIMIT_RESTIC_LOCK_WATCH_S 600  /* until an unchanged lock is known to have no holder */
#define LIMIT_RESTIC_LOCKS_WATCHED 256 /* such locks; the one seen first is forgotten */
#define LIMIT_RESTIC_RELEASE_MS 20000  /* time for removing the lock of a run that was killed */
#define LIMIT_RESTIC_RETRY_S 60        /* the longest delay between two attempts to get it */
#define LIMIT_RESTIC_SSH_REPEATS 8u    /* attempts to learn why ssh has failed */
#define LIMIT_RESTIC_OPEN_ATTEMPTS 3u  /* and to reach a repository, which take about 3 s */
#define LIMIT_RESTIC_LIST_REPEATS 4u   /* of a command from which a listed file has vanished */
#define LIMIT_RESTIC_CACHE (2LL << 30) /* bytes above which the cache is emptied between runs */
#define LIMIT_RESTIC_SCRATCH_MS 500    /* interval at which a scratch cache checks the free space */
#define LIMIT_RESTIC_SCRATCH_SPARE (512u << 20) /* free bytes below which it is emptied */

#define LIMIT_BACKUP_COMMAND_S 3600    /* time for the command of shoal.backup.command */
#define LIMIT_BACKUP_FORGET_MS 30000   /* time for removing an incomplete snapshot */
#define LIMIT_FETCH_LISTING (1u << 20) /* bytes of restic's description of one snapshot */
#define LIMIT_FETCH_SPACE_MS 200       /* interval at which a restore checks the free space */
