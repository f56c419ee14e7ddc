/*
 * Logs repairs and decides on their backoff. See drift_log.h.
 */
#include "agent/network/state/drift_log.h"

#include <string.h>

#include "base/limits/network/drift.h"
#include "base/log.h"
#include "base/mem.h"
#include "net/kernel/drift.h"

#define BACKOFF_FIRST_MS 1000
/* A repair has lasted if it is not needed this long after its backoff. It spans a periodic check.
 */
#define LASTED_MS 15000
#define LINES_MAX 8 /* repairs that are logged singly for one check */

#define UNDONE                                                                                    \
	"%s: %s, and another program keeps undoing the repair; make that program ignore Shoal's " \
	"interfaces, routes and sysctls"

void drift_log_done(struct drift_log *log)
{
	LIST_EACH (r, &log->records)
		free(r->text);
	free(log->records.v);
	*log = (struct drift_log){0};
}

static struct drift_record *record_find(const struct drift_log *log, const char *text)
{
	LIST_EACH (r, &log->records)
		if (strcmp(r->text, text) == 0)
			return r;
	return NULL;
}

static bool has_lasted(const struct drift_record *r, uint64_t now_ms)
{
	return now_ms >= r->next_ms + LASTED_MS;
}

uint64_t drift_log_next(const struct drift_log *log, const struct net_drift *d, uint64_t now_ms)
{
	uint64_t next = UINT64_MAX;

	for (size_t i = 0; i < d->found.n && next > now_ms; i++) {
		const struct drift_record *r = record_find(log, d->found.v[i].text);

		next = MIN_OF(next, r ? MAX_OF(r->next_ms, now_ms) : now_ms);
	}
	return next;
}

void drift_log_hold(const struct drift_log *log, struct net_drift *d, uint64_t now_ms)
{
	LIST_EACH (r, &log->records)
		if (r->next_ms > now_ms)
			strs_add(&d->held, r->text);
}

static void records_expire(struct drift_log *log, uint64_t now_ms)
{
	size_t n = 0;

	LIST_EACH (r, &log->records) {
		if (has_lasted(r, now_ms))
			free(r->text);
		else
			log->records.v[n++] = *r;
	}
	log->records.n = n;
}

/* Counts a repair, and returns how many there were in a row. */
static unsigned record_count(struct drift_log *log, const char *text, uint64_t now_ms)
{
	struct drift_record *r = record_find(log, text);
	unsigned doublings;

	if (!r && log->records.n == LIMIT_DRIFT_RECORDS)
		return 1;
	if (!r) {
		r = LIST_ADD(&log->records);
		*r = (struct drift_record){.text = xstrdup(text)};
	}
	r->next_ms = now_ms;
	if (++r->repairs < LIMIT_DRIFT_FREE_REPAIRS)
		return r->repairs;
	doublings = MIN_OF(r->repairs - LIMIT_DRIFT_FREE_REPAIRS, 16u);
	r->next_ms += MIN_OF(BACKOFF_FIRST_MS << doublings, LIMIT_DRIFT_BACKOFF_MS);
	return r->repairs;
}

void drift_log_add(struct drift_log *log, const char *owner, const struct net_drift *d,
		   const struct err *failure, uint64_t now_ms)
{
	unsigned lines = 0;

	records_expire(log, now_ms);
	if (failure && failure->code != log->failure.code)
		log_warn("%s: cannot repair the kernel's state: %s", owner, err_text(failure));
	log->failure = failure ? *failure : ERR_INIT;
	LIST_EACH (f, &d->found) {
		unsigned repairs = f->repaired ? record_count(log, f->text, now_ms) : 0;

		if (failure || !repairs || repairs > LIMIT_DRIFT_FREE_REPAIRS + 1 ||
		    ++lines > LINES_MAX)
			continue;
		if (repairs <= LIMIT_DRIFT_FREE_REPAIRS)
			log_warn("%s: %s; repaired", owner, f->text);
		else
			log_warn(UNDONE, owner, f->text);
	}
	if (lines > LINES_MAX)
		log_warn("%s: made %u more repairs", owner, lines - LINES_MAX);
}

void drift_log_warn(const struct drift_log *log, const char *owner, uint64_t now_ms,
		    struct strs *ret)
{
	auto_free char *text = NULL;

	if (log->failure.code)
		text = xasprintf("WARNING: %s: cannot repair the kernel's state: %s", owner,
				 err_text(&log->failure));
	LIST_EACH (r, &log->records)
		if (!text && r->repairs > LIMIT_DRIFT_FREE_REPAIRS && !has_lasted(r, now_ms))
			text = xasprintf("WARNING: " UNDONE, owner, r->text);
	if (text)
		strs_add(ret, text);
}
