/*
 * Locked memory for secrets.
 *
 * The pages are never swapped and are excluded from core dumps. They form one address range, so a
 * pointer alone shows whether it belongs here, and one free function can release both secret and
 * ordinary allocations. If memory cannot be locked, allocation still succeeds, and the shortfall is
 * counted and reported. All functions are thread-safe.
 *
 * The users are secret table fields, the agent's vault, and Raft entries that contain secrets.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Allocates `n` zeroed bytes and never returns NULL. Falls back to ordinary memory once
 * LIMIT_SECRET_MEMORY is exhausted. Release with secret_free() and the same `n`; that wipes the
 * memory and accepts NULL.
 */
void *secret_new(size_t n);
void *secret_copy(const void *from, size_t n);
void secret_free(void *p, size_t n);

/* Returns true if `p` points into the secret range. Any pointer may be passed. */
bool secret_owns(const void *p);
/* Returns the usable size of an allocation for which secret_owns() is true. */
size_t secret_size(const void *p);

/*
 * Returns the bytes of secrets in pages that could not be locked, plus all bytes that ever fell
 * back to ordinary memory. This should be 0.
 */
size_t secret_loose(void);
/*
 * Registers a callback that runs once, on the first thread that fails to lock memory. `why` is a
 * negative errno.
 */
void secret_unlocked_report(void (*report)(int why));
/* Reports a failure to lock memory, including OpenSSL's, to that callback. */
void secret_loose_found(int why);
