/*
 * The inventory of a store: one digest for each object that clients have written.
 *
 * Two managers whose logs have diverged compare inventories to learn whether one has client writes
 * that the other lacks. Tasks and statuses are left out, because managers write those by
 * themselves.
 */
#pragma once

#include "manager/store/store.h"
#include "model/wire/call.h"
#include "model/wire/recovery.h"

/* Fills the zeroed `ret`. The caller frees it with table_done(). */
void inventory_take(const struct store *s, struct inventory *ret);
/* Returns a digest of the store's whole inventory. */
uint64_t inventory_digest(const struct store *s);
/* Adds to ret->lost what would be undone if `kept` replaced `running`. */
void inventory_compare(const struct inventory *kept, const struct inventory *running,
		       struct recovery_report *ret);
