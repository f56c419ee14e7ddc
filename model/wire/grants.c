/*
 * Field tables for token updates and reports of grants. See grants.h.
 */
#include "model/wire/grants.h"

#define T struct token_edit
static const struct field token_edit_fields[] = {
	FIELD_STRS(T, 1, add_stacks, "AddStacks", FIELD_OMIT),
	FIELD_STRS(T, 2, remove_stacks, "RemoveStacks", FIELD_OMIT),
	FIELD_STRS(T, 3, add_grants, "AddGrants", FIELD_OMIT),
	FIELD_STRS(T, 4, remove_grants, "RemoveGrants", FIELD_OMIT),
	FIELD_OPT_I64(T, 5, expires_in, "ExpiresIn", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(token_edit, token_edit_fields, TABLE_REST(token_edit));

#define T struct grant_need
static const struct field grant_need_fields[] = {
	FIELD_STR(T, 0, text, "Grant", 0),
	FIELD_STR(T, 0, object, "Object", 0),
	FIELD_STR(T, 0, field, "Field", 0),
	FIELD_BOOL(T, 0, gives_root, "GivesRoot", 0),
};
#undef T
TABLE_DEFINE(grant_need, grant_need_fields);

#define T struct grant_report
static const struct field grant_report_fields[] = {
	FIELD_STR(T, 0, token, "Token", FIELD_OMIT),
	FIELD_LIST(T, 0, grants, "Grants", 0, grant_need),
	FIELD_STRS(T, 0, errors, "Errors", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(grant_report, grant_report_fields);
