/*
 * What the store knows about its objects' timestamps without visiting them.
 */
#pragma once

#include "manager/store/store.h"

/*
 * Returns an upper bound (ns) of `updated` over all objects of a store that is not a fork. It may
 * come from an object that has been replaced or deleted, so it can differ between managers.
 */
int64_t store_updated_bound(const struct store *s);
