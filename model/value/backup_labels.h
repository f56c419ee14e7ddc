/*
 * The labels that protect a service's volumes: shoal.backup, shoal.standby and those below them.
 */
#pragma once

#include "base/table/table.h"
#include "model/value/cron.h"

/* How many snapshots to keep, as in `restic forget`. Zero means that the rule keeps none. */
struct retention {
	uint32_t last, hourly, daily, weekly, monthly, yearly;
};

/* Parses "7" or "last=3,daily=7". Returns 0 or -EINVAL. */
int retention_parse(const char *text, struct retention *ret, struct err *e);

/* Returns whether the labels ask for backups or for a standby copy. */
bool labels_protect_volumes(const struct strmap *labels);
/* Adds sticky placement to such labels, unless they choose a placement themselves. */
void labels_imply_sticky(struct strmap *labels);

/* Returns the first scheduled backup after `after_ns`, or INT64_MAX if there is none. */
int64_t backup_next_ns(const struct strmap *labels, int64_t after_ns);
/* Likewise for the next verification. */
int64_t verification_next_ns(const struct strmap *labels, int64_t after_ns);
/* Returns the age from which a standby copy is too old for an automatic failover, in ns. */
int64_t standby_max_age_ns(const struct strmap *labels);
