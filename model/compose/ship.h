/*
 * Shipping a stack's files: a bind mount with a relative source becomes a read-only image mount.
 */
#pragma once

#include "model/compose/stack.h"

/* Returns whether the source of a bind mount, as the file has it, is a relative path. */
bool compose_source_is_relative(const char *text);
/* Returns whether a bind mount has a propagation that only a path of the node can have. */
bool compose_mount_propagates(const struct mount *m);
/*
 * Turns the bind mount `m`, whose source is still the relative text of `n`, into an image mount.
 * With `may_lack`, a missing or empty source is no problem: it returns false and leaves `m` alone.
 */
bool stack_mount_ship(struct compose_project *p, const struct stack *s,
		      const struct compose_node *n, bool may_lack, struct mount *m);
