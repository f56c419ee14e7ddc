/*
 * Finding the files that a build's paths lead to.
 *
 * A COPY may name a path that passes through symbolic links. The receiver can resolve it only if
 * the sender includes those links and their targets.
 */
#pragma once

#include "base/table/table.h"

/*
 * Appends include patterns for `paths`, which may have wildcards. Links are resolved as if `root`
 * were "/". Returns false if all files must be sent instead.
 */
bool sync_follow(int root, const struct strs *paths, struct strs *ret);
