/*
 * Hash tables.
 *
 * This header configures uthash to abort when memory runs out. Tables iterate in insertion order,
 * so code that walks one is deterministic.
 */
#pragma once

#include "base/mem.h"

#define uthash_malloc(size) xmalloc(size)
#define uthash_free(p, size) free(p)
#include <uthash.h>
