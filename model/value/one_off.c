/*
 * The tables of one-off jobs. See one_off.h.
 */
#include "model/value/one_off.h"

#define T struct one_off
static const struct field one_off_fields[] = {
	FIELD_STR(T, 1, origin, "Service", 0),
	FIELD_I64(T, 2, timeout, "Timeout", 0),
	FIELD_STR(T, 3, task, "TaskID", FIELD_OMIT),
	FIELD_STR(T, 4, stopped, "Stopped", FIELD_OMIT),
	FIELD_TIME(T, 5, ended, "EndedAt", FIELD_OMIT),
	FIELD_BOOL(T, 6, exclusive, NULL, 0),
	CLOCK_STAMP_FIELDS(T, 7, since),
	FIELD_STR(T, 10, token, NULL, 0),
};
#undef T
TABLE_DEFINE(one_off, one_off_fields, TABLE_REST(one_off));

#define T struct one_off_request
static const struct field one_off_request_fields[] = {
	FIELD_STR(T, 1, image, "Image", FIELD_OMIT),
	FIELD_STRS(T, 2, command, "Command", FIELD_OMIT),
	FIELD_STRS(T, 3, args, "Args", FIELD_OMIT),
	FIELD_STRS(T, 4, env, "Env", FIELD_OMIT),
	FIELD_STR(T, 5, user, "User", FIELD_OMIT),
	FIELD_STR(T, 6, dir, "Dir", FIELD_OMIT),
	FIELD_I64(T, 7, timeout, "Timeout", FIELD_OMIT),
	FIELD_BYTES(T, 8, registry_auth, NULL, FIELD_SECRET),
	FIELD_BOOL(T, 9, attached, NULL, 0),
	FIELD_BOOL(T, 10, tty, "Tty", FIELD_OMIT),
	FIELD_BOOL(T, 11, open_stdin, "OpenStdin", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(one_off_request, one_off_request_fields, TABLE_REST(one_off_request));
