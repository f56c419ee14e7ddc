/*
 * The recent repairs of one network's kernel state.
 *
 * Another program may undo a repair at once, and repairing without end would keep both busy and
 * fill the log. So after LIMIT_DRIFT_FREE_REPAIRS of the same finding in a row, further repairs are
 * not logged, wait for an exponential backoff and give a warning in `info`. A repair that fails is
 * treated in the same way. All times are in milliseconds of one monotonic clock.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

struct net_drift;

struct drift_record {
	char *text;       /* the finding */
	unsigned repairs; /* in a row */
	uint64_t next_ms; /* when it may be repaired again */
};

struct drift_log {
	LIST_OF(struct drift_record) records;
	struct err failure; /* of the last repair */
};
void drift_log_done(struct drift_log *log);

/* Returns when the first of the findings in `d` may be repaired. There must be one. */
uint64_t drift_log_next(const struct drift_log *log, const struct net_drift *d, uint64_t now_ms);
/* Fills d->held with the findings that must not be repaired yet. */
void drift_log_hold(const struct drift_log *log, struct net_drift *d, uint64_t now_ms);
/* Records and logs the repairs in `d`. `failure` is their error, or NULL. `owner` is for messages.
 */
void drift_log_add(struct drift_log *log, const char *owner, const struct net_drift *d,
		   const struct err *failure, uint64_t now_ms);
/* Appends at most one warning for `info`. */
void drift_log_warn(const struct drift_log *log, const char *owner, uint64_t now_ms,
		    struct strs *ret);
