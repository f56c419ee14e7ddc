/*
 * Limits of the worker, which runs a node's tasks.
 */
#pragma once

#define LIMIT_TASK_KEPT 5u        /* exited containers that a task keeps from local restarts */
#define LIMIT_TASK_EXITS 10u      /* failures before local restarts that a task's status lists */
#define LIMIT_TASK_FREE_INODES 64 /* free inodes below which a node gets no new tasks */
#define LIMIT_TASK_FREE_BYTES (64u << 20) /* free space below which new tasks avoid a node */
