/*
 * Limits of services: tasks, logs, exec, schedules and plans.
 */
#pragma once

#define LIMIT_DATA_PENDING_STREAMS 64 /* streams per node that have not presented a ticket */
#define LIMIT_DATA_REQUESTS 4096      /* pending stream requests from another manager */
#define LIMIT_TASK_EXECS 1024         /* task execs that one manager tracks */
#define LIMIT_TASK_HEALTH_OUTPUT 512  /* bytes of health check output in a task's status */
#define LIMIT_EXEC_CONFIG (1u << 20)  /* bytes of an exec's command and environment, as JSON */
#define LIMIT_EXEC_INPUT (256u << 10) /* bytes of unacknowledged input of an exec */
#define LIMIT_EXEC_OPEN_MS 10000      /* wait for the node to start an exec */
#define LIMIT_LOG_WAIT_MS 5000        /* wait for a node to start sending its tasks' logs */
#define LIMIT_LOG_QUEUE (256u << 10)  /* bytes of one node's log entries queued for merging */
#define LIMIT_LOG_TASKS 4096          /* tasks of a service whose logs are read at once */
#define LIMIT_TASK_HISTORY 1000  /* finished tasks kept per slot, even with unlimited history */
#define LIMIT_CRON_HISTORY 1000  /* runs of a scheduled job that are kept */
#define LIMIT_CRON_TEXT 256      /* characters of a schedule */
#define LIMIT_DEPENDS 64u        /* direct dependencies of a service */
#define LIMIT_DEPENDS_WALK 1000u /* services visited in the search for a dependency cycle */
#define LIMIT_ZONE_NAME 64       /* bytes of a time zone name, including the NUL */
#define LIMIT_ZONE_BYTES (256u << 10) /* bytes of a time zone file */
#define LIMIT_UPDATE_ATTEMPTS 5       /* failures of a new version before a slot keeps an old one */
#define LIMIT_UPDATE_RESUME_MS 10000  /* least time that tasks stay up before a pause ends */
#define LIMIT_RELOCATION_FAILURES 3   /* failed replacements before a relocation is abandoned */
#define LIMIT_RELOCATION_WAIT_MS 300000 /* default wait for a replacement to be running */
#define LIMIT_DRAIN_WAIT_MS 30000       /* wait for a replacement to be scheduled during a drain */
#define LIMIT_DRAIN_HOLD_MS 10000    /* the same, if the task stops before its replacement starts */
#define LIMIT_CANARY_REPORT_MS 30000 /* wait after an election before an automatic promotion */
#define LIMIT_BOOT_WAIT_MS 60000     /* wait for a manager before a node restarts its old tasks */
#define LIMIT_VOLUME_WAIT_MS 15000   /* how long a task with a local volume stays on a down node */
#define LIMIT_STICKY_SLOTS 1000u     /* replicas of a service with sticky placement */
#define LIMIT_STICKY_RESETS 256u  /* earlier values of the reset label that a service remembers */
#define LIMIT_STICKY_VOLUMES 16u  /* volumes that are tracked for a slot */
#define LIMIT_STICKY_KEPT 256u    /* removed services of one stack whose bindings are kept */
#define LIMIT_STICKY_KEPT_DAYS 90 /* how long they are kept if no node can confirm the volumes */
#define LIMIT_STICKY_TOGETHER_S \
	60 /* services created within this time count as deployed together */
#define LIMIT_STICKY_REPORT_MS 20000 /* wait for a node to report a removed service's volumes */
#define LIMIT_NODE_WARNINGS                                                  \
	32u /* tasks that the drain or removal of a node warns about by name \
	     */
#define LIMIT_TASK_IMAGE_VOLUMES 8u     /* uncovered VOLUMEs of its image that a task reports */
#define LIMIT_NODE_VOLUMES 4096u        /* named volumes that a node reports */
#define LIMIT_PLANS 4u                  /* plans computed concurrently on one manager */
#define LIMIT_PLAN_ROUNDS 200000        /* controller rounds before a plan is abandoned */
#define LIMIT_PLAN_TASKS 20000u         /* tasks that a plan lists; further ones are only counted */
#define LIMIT_REPLICAS 100000u          /* replicas of one service */
#define LIMIT_SERVICE_SPEC (480u << 10) /* bytes of a service spec; a third of a Raft entry */
