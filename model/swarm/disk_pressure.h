/*
 * Disk pressure: the file system of a node's data root is nearly full.
 *
 * A node's description names the resource that is short, and has no measurements, so it changes
 * only when the pressure begins or ends.
 */
#pragma once

#include "model/swarm/node.h"

#define DISK_PRESSURE_SPACE "space"
#define DISK_PRESSURE_INODES "inodes"

/*
 * Returns a few constant words for users, or NULL if the node is not ready or reports no pressure.
 */
const char *disk_pressure_text(const struct node *n);
/*
 * Returns the node's engine version, followed by those words in parentheses if there are any. This
 * is the last column of `node ls`. The caller frees the result.
 */
char *disk_pressure_version(const struct node *n);
