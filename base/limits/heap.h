/*
 * Limits of the daemon's memory management.
 */
#pragma once

#define LIMIT_HEAP_TRIM (64u << 20) /* bytes of anonymous memory above which it is not trimmed */
#define LIMIT_HEAP_TRIM_MS 10000    /* the average time between two trims, at least */
#define LIMIT_HEAP_TRIMS 4          /* trims in quick succession */
