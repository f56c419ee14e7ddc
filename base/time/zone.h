/*
 * Time zones by IANA name.
 *
 * libc supports only one zone per process (TZ), but schedules need many at once. Each zone is read
 * once from the host's database (TZif, RFC 9636) and cached for the life of the process, so lookups
 * are deterministic. Call zone_find() only on the event loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define ZONE_FOREVER INT64_MAX

struct zone;

/* An interval with a constant UTC offset. Times are seconds since the Unix epoch. */
struct zone_span {
	int64_t since; /* INT64_MIN if it has no beginning */
	int64_t until; /* exclusive; ZONE_FOREVER if it has no end */
	int32_t offset;
	int32_t before; /* the offset before `since` */
};

/*
 * Finds a zone such as "Europe/Berlin". NULL, "" and "UTC" need no file. The caller must not free
 * the zone. Returns 0, -EINVAL for a malformed name, -ENOENT if the host lacks the zone, or
 * -EBADMSG if its file is corrupt.
 */
int zone_find(const char *name, const struct zone **ret, struct err *e);
/* Finds the span that contains the time `at`. */
void zone_lookup(const struct zone *z, int64_t at, struct zone_span *ret);

/* Parses the contents of a TZif file; exported for tests. Free the result with zone_free(). */
int zone_parse(const void *p, size_t n, struct zone **ret);
void zone_free(struct zone *z);
