/*
 * Updating a clone on XFS by cloning only the extents that it no longer shares.
 *
 * Each write to a cloned file splits an extent, and FICLONE needs a transaction for each one, so it
 * takes seconds for a database. Listing them is ten times as fast. XFS never overwrites or moves a
 * shared block, so two files with the same block at an offset have the same bytes there. That is
 * not true of btrfs, whose addresses can denote compressed data.
 */
#pragma once

#include "base/cancel.h"

/*
 * Makes `to` a clone of `from`, whose size is `size`. Only the caller may change `to`. If `from`
 * changes meanwhile, the result is a mixture that the next call corrects. Adds the number of cloned
 * extents to `count`. Returns 0 or -errno, and blocks.
 */
int extents_clone(int from, int to, uint64_t size, struct cancel *cancel, uint64_t *count);
