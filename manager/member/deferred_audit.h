/*
 * Audit records that follow their write in later entries.
 *
 * A write that is too large with its records is repeated, first with only its main record and then
 * with none. Once it is committed, the leader writes the others.
 */
#pragma once

#include "manager/replica/replica.h"

struct deferred_audit;

/* Prepares the next attempt, and creates `*d` for the first. Returns false if none remains. */
bool deferred_audit_retry(struct deferred_audit **d);
/* Takes the records that begin at index `first` out of the attempt's batch. */
void deferred_audit_take(struct deferred_audit *d, struct control *c, size_t first);
/*
 * Writes the records, and then completes the committed `write` again, with success. It may do so
 * before it returns. If the main record may be lost, it clears `recorded` in the answer.
 */
void deferred_audit_write(struct deferred_audit *d, struct replica_op *write);
/* Accepts NULL. No write may be in progress. */
void deferred_audit_free(struct deferred_audit *d);
