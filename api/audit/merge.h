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

/*
 * Opens an iterator before the first record. `store` may be NULL. Local records that cannot be read
 * are left out, and `ret_skipped` then says why.
 */
struct audit_merge *audit_merge_open(const struct store *store,
				     const struct journal journals[AUDIT_LOCAL_CLASSES],
				     struct err *ret_skipped);
/* Accepts NULL. */
void audit_merge_close(struct audit_merge *m);
void audit_merge_rewind(struct audit_merge *m);
/*
 * Takes one step. Returns false at the end, or true and the next record's ID. The ID is NULL if
 * the step skipped a duplicate, and is valid until the next step.
 */
bool audit_merge_next(struct audit_merge *m, const char **ret_id);
/* Returns the current record, which is valid until the next step, or NULL if it is damaged. */
const struct audit_record *audit_merge_record(struct audit_merge *m);
