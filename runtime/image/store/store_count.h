/*
 * Counting images without reading them.
 */
#pragma once

#include "runtime/image/store/store.h"

/* Stores the number of images that image_list() returns without filters. */
int image_count(struct image_store *store, int64_t *ret, struct err *e);
