/*
 * Limits of the worker, which runs a node's tasks.
 */
#pragma once

#define LIMIT_TASK_KEPT 5u        /* exited containers that a task keeps from local restarts */
#define LIMIT_TASK_EXITS 10u      /* failures before local restarts that a task's status lists */
#define LIMIT_TASK_FREE_INODES 64 /* free inodes below which a node gets no new tasks */
#define LIMIT_TASK_FREE_BYTES (64u << 20) /* free space below which new tasks avoid a node */

#define LIMIT_TASK_MOUNT_REPORTS 32u    /* mounts of each kind in a task's status */
#define LIMIT_UNNAMED_POLL_MS 2000u     /* between two checks of a task's unchanged volumes */
#define LIMIT_UNNAMED_FILES_PER_S 5000u /* files that those checks read, on average */
