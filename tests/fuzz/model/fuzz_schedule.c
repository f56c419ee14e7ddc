/*
 * Fuzzes cron expressions and time zones.
 *
 * The first line is an expression, and the rest a TZif file. An accepted expression must occur, at
 * a time that matches it, and its next time must not depend on when before it the search begins.
 *
 * Input: Cron expressions of jobs, and the host's time zone files
 * Runs in: `shoald`, as root
 * Covers: model/value/cron.c base/time/zone_rule.c base/time/zone.c:zone_parse,zone_lookup,*_read
 * Options: -max_len=1024
 */
#include <time.h>

#include "fuzz/input.h"
#include "model/value/cron.h"

#define START 1700000000
#define TRANSITIONS 3

static void utc_check(const struct cron *c)
{
	const struct zone *utc;
	struct tm tm;
	time_t next;

	assert(zone_find("UTC", &utc, NULL) == 0);
	next = cron_next(c, utc, START);
	assert(next > START && next != CRON_NEVER && gmtime_r(&next, &tm));
	assert(tm.tm_sec == 0 && c->minutes >> tm.tm_min & 1 && c->hours >> tm.tm_hour & 1);
	assert(c->months >> (tm.tm_mon + 1) & 1);
	assert(c->days >> tm.tm_mday & 1 || c->weekdays >> tm.tm_wday & 1);
}

/* Searches from just before each of the next transitions. */
static void zone_check(const struct cron *c, const struct zone *z)
{
	int64_t at = START;

	for (int i = 0; i < TRANSITIONS && at < INT32_MAX; i++) {
		int64_t next = cron_next(c, z, at - 1);
		struct zone_span span;

		zone_lookup(z, at, &span);
		assert(span.since <= at && at < span.until && next >= at);
		assert(next == CRON_NEVER || cron_next(c, z, next - 1) == next);
		at = span.until;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {(const char *)data, size};
	auto_free char *text = fuzz_line(&in);
	struct err e = ERR_INIT;
	struct zone *z = NULL;
	struct cron c;

	if (!fuzz_accepted(cron_parse(text, &c, &e), &e))
		return 0;
	utc_check(&c);
	if (zone_parse(in.p, in.n, &z) == 0)
		zone_check(&c, z);
	zone_free(z);
	return 0;
}
