/*
 * The table of the stored uptime. See clock_checkpoint.h.
 */
#include "model/swarm/clock_checkpoint.h"

#define T struct clock_checkpoint
static const struct field clock_checkpoint_fields[] = {
	OBJECT_FIELDS(T),
	FIELD_I64(T, 10, date, NULL, 0),
	CLOCK_MARK_FIELDS(T, 11, mark),
};
#undef T
TABLE_DEFINE(clock_checkpoint, clock_checkpoint_fields, TABLE_REST(clock_checkpoint));
