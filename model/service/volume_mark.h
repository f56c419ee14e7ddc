/*
 * The mark of the volumes that an expiring stack deletes. See docs/design/stacks.md.
 *
 * A mark is a random ID for one life of a stack. It is a label in the services' mounts, so a volume
 * has it only if one of them has created it. For unnamed volumes, assignments add it to the
 * service's labels.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns whether the stack declares the mount's volume, which is therefore not external. */
bool mount_is_declared(const struct mount *m, const char *stack);
/* Returns whether such a volume is named after the stack, and keeps its data on the node. */
bool mount_can_expire(const struct mount *m, const char *stack);
/* Gives `mark` to the mounts that can expire, and removes any other. `mark` may be NULL. */
void volume_marks_set(struct service_spec *spec, const char *stack, const char *mark);
/* Returns the mount's mark, or NULL. */
const char *mount_mark(const struct mount *m);
/* Returns the mark that a mount of the service has, or NULL. */
const char *volume_mark_of(const struct service_spec *spec);
