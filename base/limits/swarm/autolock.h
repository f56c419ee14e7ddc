/*
 * Limits of autolock.
 */
#pragma once

/* Data keys that one Raft log uses at a time. A replaced key is needed for about a second. */
#define LIMIT_SEAL_KEYS 16
