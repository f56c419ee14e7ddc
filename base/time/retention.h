/*
 * Shorter retention for tests.
 *
 * The audit log and the recent changes and events take days to reach their limits, and until then
 * they cannot be told from a leak. Tests that look for leaks therefore lower those limits.
 */
#pragma once

#include <stddef.h>

#define RETENTION_VARIABLE "SHOAL_TEST_SHORT_RETENTION"

/* Lowers the limits. Call it before any record is kept. */
void retention_shorten(void);
/* Return `limit`, or less after retention_shorten(). */
size_t retention_records(size_t limit);
size_t retention_bytes(size_t limit);
