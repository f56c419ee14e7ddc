/*
 * The lowered limits of retention.h.
 */
#include "base/time/retention.h"

#include <stdbool.h>

#include "base/mem.h"

#define SHORT_RECORDS ((size_t)256) /* must exceed LIMIT_AUDIT_BATCH */
#define SHORT_BYTES ((size_t)32 << 10)

static bool shortened;

void retention_shorten(void)
{
	shortened = true;
}

size_t retention_records(size_t limit)
{
	return shortened ? MIN_OF(limit, SHORT_RECORDS) : limit;
}

size_t retention_bytes(size_t limit)
{
	return shortened ? MIN_OF(limit, SHORT_BYTES) : limit;
}
