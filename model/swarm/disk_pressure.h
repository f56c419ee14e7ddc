/*
 * Disk pressure: the file system of a node's data root is nearly full, or read-only.
 *
 * A node's description names the resource that is short, and has no measurements, so it changes
 * only when the pressure begins or ends. A disk that is read-only or has no free inodes is also
 * unwritable, and its node gets no new tasks.
 */
#pragma once

#include "model/swarm/node.h"

#define DISK_PRESSURE_SPACE "space"
#define DISK_PRESSURE_INODES "inodes"
#define DISK_PRESSURE_READ_ONLY "read-only"

#define DISK_FULL_PERCENT 99 /* a small file system that is emptier does not count as full */

/*
 * Returns a few constant words for users, or NULL if the node is not ready or reports no pressure.
 */
const char *disk_pressure_text(const struct node *n);
/*
 * Returns the node's engine version, followed by those words in parentheses if there are any. This
 * is the last column of `node ls`. The caller frees the result.
 */
char *disk_pressure_version(const struct node *n);
