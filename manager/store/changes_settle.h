/*
 * Turning the changes that a leader has built into those that every manager will apply.
 */
#pragma once

#include "manager/store/changes.h"

/*
 * Like changes_encode_from(), but then replaces those changes with their decoded form, so that the
 * leader need not decode its entry later. The builder's many small allocations are freed in time
 * for the next builder to reuse them. On failure, the caller must truncate `c` and `ret`.
 */
int changes_settle(struct changes *c, size_t from, struct buf *ret, struct err *e);
