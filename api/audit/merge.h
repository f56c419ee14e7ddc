/*
 * An iterator over the whole audit log as this node knows it, oldest first.
 *
 * It merges the classes of the store with the local journals, and returns a record that is in both
 * only once. It reads a snapshot, so it may span many event-loop iterations.
 */
#pragma once

#include "api/audit/journal.h"
#include "manager/manager.h"

struct audit_merge;

/* Opens an iterator before the first record. `store` may be NULL. Returns 0 or -errno. */
int audit_merge_open(struct audit_merge **ret, const struct store *store,
		     const struct journal journals[AUDIT_LOCAL_CLASSES], struct err *e);
/* Accepts NULL. */
void audit_merge_close(struct audit_merge *m);
void audit_merge_rewind(struct audit_merge *m);
/*
 * Takes one step. Returns 0 at the end, -errno, or 1 and the next record's ID. The ID is NULL if
 * the step skipped a duplicate, and is valid until the next step.
 */
int audit_merge_next(struct audit_merge *m, const char **ret_id);
/* Returns the current record, which is valid until the next step, or NULL if it is damaged. */
const struct audit_record *audit_merge_record(struct audit_merge *m);
