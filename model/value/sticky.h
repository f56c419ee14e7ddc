/*
 * Sticky placement.
 *
 * Each slot of a replicated service stays on the node that has its volumes. The nodes are stored in
 * the service, because its task history is pruned.
 *
 *   shoal.placement.sticky        true: a task waits for its node
 *                                 prefer: it goes elsewhere if that node cannot take it
 *                                 false: the default
 *   shoal.placement.sticky.reset  a new value releases the slots with no task on a usable node
 */
#pragma once

#include "base/table/table.h"

#define STICKY_LABEL "shoal.placement.sticky"
#define STICKY_RESET_LABEL STICKY_LABEL ".reset"

enum sticky_mode { STICKY_OFF, STICKY_PREFER, STICKY_ALWAYS };

struct sticky_slot {
	uint64_t slot;
	char *node; /* NULL if released; the slot then takes the node of its next task */
	struct table_rest *rest;
};
extern const struct table sticky_slot_table;

struct sticky_status {
	char *reset; /* the latest value of the reset label that was applied */
	LIST_OF(struct sticky_slot) slots; /* sorted by slot number */
	struct table_rest *rest;
};
extern const struct table sticky_status_table;

enum sticky_mode sticky_mode_of(const struct strmap *labels);
/* Returns whether `status`, which may be NULL, still has to be created or reset. */
bool sticky_is_outdated(const struct sticky_status *status, const struct strmap *labels);
/* Returns the node of a slot, or NULL if it has none. `status` may be NULL. */
const char *sticky_node(const struct sticky_status *status, uint64_t slot);
/*
 * Validates the labels. `replicas` is the most that the service can have, or NULL if it is not
 * replicated. Returns 0 or -EINVAL.
 */
int sticky_check(const struct strmap *labels, const uint64_t *replicas, struct err *e);
