/*
 * Limits of services: tasks, logs, exec, schedules and plans.
 */
#pragma once

#define LIMIT_DATA_PENDING_STREAMS 64 /* streams of one node that have not shown a ticket */
#define LIMIT_DATA_REQUESTS 4096      /* streams that another manager asks for at once */
#define LIMIT_TASK_EXECS 1024         /* processes in tasks that one manager has executed or may */
#define LIMIT_EXEC_CONFIG (1u << 20)  /* bytes of one's command and environment, as JSON */
#define LIMIT_EXEC_INPUT (256u << 10) /* bytes of its input under way that were not taken */
#define LIMIT_EXEC_OPEN_MS 10000      /* milliseconds for its node to begin with it */
#define LIMIT_LOG_WAIT_MS 5000        /* milliseconds for a node to come with its tasks' logs */
#define LIMIT_LOG_QUEUE (256u << 10)  /* bytes of one node's entries that wait for the others' */
#define LIMIT_LOG_TASKS 4096          /* tasks of a service whose logs are read at once */
#define LIMIT_TASK_HISTORY 1000       /* ended tasks of a slot, also where a swarm keeps all */
#define LIMIT_CRON_HISTORY 1000       /* iterations of a scheduled job that are kept */
#define LIMIT_CRON_TEXT 256           /* characters of a schedule */
#define LIMIT_DEPENDS 64u             /* services that one service waits for */
#define LIMIT_DEPENDS_WALK 1000u      /* services looked at for one that waits for itself */
#define LIMIT_ZONE_NAME 64            /* characters of a time zone's name, with the NUL */
#define LIMIT_ZONE_BYTES (256u << 10) /* of a file of the time zones' database */
#define LIMIT_MOVE_FAILURES 3         /* replacements that fail before a move is given up */
#define LIMIT_MOVE_WAIT_MS 300000     /* for a replacement to run, unless the service says */
#define LIMIT_DRAIN_WAIT_MS 30000     /* for a replacement to find a node, while one is drained */
#define LIMIT_BOOT_WAIT_MS 60000      /* for a manager, before a node restarts its old tasks */
#define LIMIT_VOLUME_WAIT_MS 15000    /* that a task with a local volume stays on a down node */
#define LIMIT_STICKY_SLOTS 1000u      /* replicas of a service with sticky placement */
#define LIMIT_PLANS 4u                /* that are worked out at once on one manager */
#define LIMIT_PLAN_ROUNDS 200000      /* of the cores, before a plan is given up */
#define LIMIT_PLAN_TASKS 20000u       /* that a plan lists; more are only counted */
#define LIMIT_REPLICAS 100000u        /* of one service */
#define LIMIT_SERVICE_SPEC (480u << 10) /* bytes of its specification: a third of an entry */
