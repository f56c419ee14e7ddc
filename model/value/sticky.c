/*
 * Field tables and labels for sticky placement. See sticky.h.
 */
#include "model/value/sticky.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/service.h"
#include "base/mem.h"

#define T struct sticky_slot
static const struct field sticky_slot_fields[] = {
	FIELD_U64(T, 1, slot, "Slot", 0),
	FIELD_STR(T, 2, node, "NodeID", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(sticky_slot, sticky_slot_fields, TABLE_REST(sticky_slot));

#define T struct sticky_status
static const struct field sticky_status_fields[] = {
	FIELD_STR(T, 1, reset, NULL, 0),
	FIELD_LIST(T, 2, slots, "Slots", 0, sticky_slot),
};
#undef T
TABLE_DEFINE(sticky_status, sticky_status_fields, TABLE_REST(sticky_status));

enum sticky_mode sticky_mode_of(const struct strmap *labels)
{
	const char *value = str_or_empty(strmap_get(labels, STICKY_LABEL));

	if (strcmp(value, "true") == 0)
		return STICKY_ALWAYS;
	return strcmp(value, "prefer") == 0 ? STICKY_PREFER : STICKY_OFF;
}

/* Removing the reset label releases nothing, so that it need not be kept in a stack file. */
bool sticky_is_outdated(const struct sticky_status *status, const struct strmap *labels)
{
	const char *reset = strmap_get(labels, STICKY_RESET_LABEL);

	return !status || (str_is_set(reset) && strcmp(reset, str_or_empty(status->reset)) != 0);
}

static int slot_order(const void *key, const void *item)
{
	uint64_t a = *(const uint64_t *)key, b = ((const struct sticky_slot *)item)->slot;

	return (a > b) - (a < b);
}

const char *sticky_node(const struct sticky_status *status, uint64_t slot)
{
	const struct sticky_slot *found = status && status->slots.n
						  ? bsearch(&slot, status->slots.v, status->slots.n,
							    sizeof *found, slot_order)
						  : NULL;

	return found ? found->node : NULL;
}

int sticky_check(const struct strmap *labels, const uint64_t *replicas, struct err *e)
{
	const char *value = strmap_get(labels, STICKY_LABEL);

	if (sticky_mode_of(labels) == STICKY_OFF)
		return !value || strcmp(value, "false") == 0
			       ? 0
			       : err_set(e, -EINVAL,
					 "invalid value \"%.64s\" for the label " STICKY_LABEL
					 ": use true, prefer or false",
					 value);
	if (!replicas)
		return err_set(e, -EINVAL,
			       "the label " STICKY_LABEL " applies only to replicated services: "
			       "remove it, or bind the tasks to nodes with a constraint");
	if (*replicas > LIMIT_STICKY_SLOTS)
		return err_set(e, -EINVAL,
			       "a service with the label " STICKY_LABEL " can have at most %u "
			       "replicas: split it into several services",
			       LIMIT_STICKY_SLOTS);
	return 0;
}
