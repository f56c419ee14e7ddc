/*
 * Limits of the build cache. It evicts the least recently used entries to stay within them.
 */
#pragma once

#define LIMIT_BUILD_CACHE_PERCENT 10      /* its default size, as a share of its file system */
#define LIMIT_BUILD_CACHE_RECORDS 20000   /* cache keys */
#define LIMIT_BUILD_CACHE_DROP 128        /* layers deleted under one hold of the store's lock */
#define LIMIT_BUILD_CACHE_DIRS 1000       /* cache mounts, contexts, checkouts and downloads */
#define LIMIT_BUILD_CACHE_DESCRIPTION 512 /* bytes of an entry's description; the rest is cut */
#define LIMIT_BUILD_CACHE_LINEAGES 256    /* RUN steps that a record by definition can stand for */
#define LIMIT_BUILD_CACHE_SYNC_MS 30000   /* until the layers of a running build are synced */
