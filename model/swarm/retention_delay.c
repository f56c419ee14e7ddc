/*
 * The field table of a retention's delay. See retention_delay.h.
 */
#include "model/swarm/retention_delay.h"

#define T struct retention_delay
static const struct field retention_delay_fields[] = {
	FIELD_STRMAP(T, 1, before, NULL, 0),
	FIELD_U32(T, 2, hours, NULL, 0),
};
#undef T
TABLE_DEFINE(retention_delay, retention_delay_fields, TABLE_REST(retention_delay));
