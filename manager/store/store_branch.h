/*
 * Hypothetical state in a branch (see store_branch()), which no batch describes.
 */
#pragma once

#include "manager/store/store.h"

/* Replaces `old` with `cur` and leaves its version as it is. One of them may be NULL. */
void store_branch_replace(struct store *branch, const struct object *old, const struct object *cur);
