/*
 * Limits of what managers store from a node's reports.
 *
 * They keep each object far smaller than a Raft entry, because an object that cannot be updated
 * stops its controller for the whole swarm.
 */
#pragma once

#define LIMIT_NODE_DESCRIPTION (192u << 10) /* bytes, with its labels and volumes */
#define LIMIT_PLATFORM_NAME 64u             /* bytes of a node's OS, and of its architecture */
#define LIMIT_TASK_STATUS (64u << 10)       /* bytes of a task's status that is stored whole */
#define LIMIT_IMAGE_PINS 32u                /* platforms for which one template pins its image */
