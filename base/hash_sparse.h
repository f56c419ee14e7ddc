/*
 * Makes the hash tables that a source file adds to grow earlier.
 *
 * uthash doubles a table only when a bucket has ten items, and a lookup visits the items of a
 * bucket one by one. In a table of thousands of nodes, each visit is a cache miss. With this header
 * a lookup visits about one item, and the buckets take some tens of bytes more per item.
 */
#pragma once

#include <uthash.h>

#undef HASH_BKT_CAPACITY_THRESH
#define HASH_BKT_CAPACITY_THRESH 4U
