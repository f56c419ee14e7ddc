/*
 * What keeps a service's shorter retention from removing snapshots at once. See
 * docs/design/volumes.md, and manager/rules/service_protection.h for the rules.
 */
#pragma once

#include "base/table/table.h"

struct retention_delay {
	/*
	 * The schedule and retention labels that were last in force. It is empty if they are
	 * unknown, because the snapshots would be those of a removed service.
	 */
	struct strmap before;
	/* The hours that leaders have yet to count, or 0 if the delay has not begun. */
	uint32_t hours;
	struct table_rest *rest;
};
extern const struct table retention_delay_table;
