/*
 * The rule in the footer of a TZif file.
 *
 * A rule such as "CET-1CEST,M3.5.0,M10.5.0/3" is a POSIX TZ string with the extensions of RFC 9636.
 * It defines the offsets after the file's last transition. This header is private to base/time.
 */
#pragma once

#include <stdbool.h>

#include "base/time/zone.h"

enum zone_day { ZONE_DAY_JULIAN, ZONE_DAY_ZERO, ZONE_DAY_MONTH };

/* The day and time of a yearly transition. */
struct zone_change {
	enum zone_day kind;
	int month, week, day;
	int32_t time; /* seconds from midnight, local time */
};

struct zone_rule {
	int32_t standard, summer; /* seconds east of UTC */
	bool changes;             /* the zone has daylight saving time */
	struct zone_change begin, end;
};

/* Parses the `n` bytes of `text`. Returns 0 or -EBADMSG. */
int zone_rule_parse(const char *text, size_t n, struct zone_rule *ret);
/* Finds the span that contains the time `at`. */
void zone_rule_lookup(const struct zone_rule *r, int64_t at, struct zone_span *ret);
