/*
 * The field table of audit records. See audit.h.
 */
#include "model/swarm/audit.h"

#define T struct audit_record
static const struct field audit_record_fields[] = {
	OBJECT_FIELDS(T),
	FIELD_OBJ(T, 10, caller, "Caller", 0, caller),
	FIELD_STR(T, 11, object, "Object", FIELD_OMIT),
	FIELD_I32(T, 12, status, "Status", 0),
	FIELD_STR(T, 13, message, "Message", FIELD_OMIT),
	FIELD_U32(T, 14, count, "Count", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(audit_record, audit_record_fields, TABLE_REST(audit_record));
