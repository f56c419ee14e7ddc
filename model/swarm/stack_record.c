/*
 * Field tables for stored stacks. See stack_record.h.
 */
#include "model/swarm/stack_record.h"

#define T struct stack_restart
static const struct field stack_restart_fields[] = {
	FIELD_STR(T, 1, service, NULL, 0),
	FIELD_STR(T, 2, dependency, NULL, 0),
};
#undef T
TABLE_DEFINE(stack_restart, stack_restart_fields, TABLE_REST(stack_restart));

#define T struct stack_content
static const struct field stack_content_fields[] = {
	FIELD_LIST(T, 1, networks, NULL, 0, network_spec),
	FIELD_LIST(T, 2, secrets, NULL, 0, secret_spec),
	FIELD_LIST(T, 3, configs, NULL, 0, secret_spec),
	FIELD_LIST(T, 4, services, NULL, 0, service_spec),
	FIELD_LIST(T, 5, restarts, NULL, 0, stack_restart),
	FIELD_STRS(T, 6, awaited, NULL, 0),
	FIELD_BYTES(T, 7, source, NULL, 0),
};
#undef T
TABLE_DEFINE(stack_content, stack_content_fields, TABLE_REST(stack_content));

#define T struct stack_record
static const struct field stack_record_fields[] = {
	OBJECT_FIELDS(T),
	FIELD_U64(T, 10, oldest, NULL, 0),
	FIELD_U64(T, 11, current, NULL, 0),
};
#undef T
TABLE_DEFINE(stack_record, stack_record_fields, TABLE_REST(stack_record));

#define T struct stack_version
static const struct field stack_version_fields[] = {
	OBJECT_FIELDS(T),
	FIELD_U64(T, 10, number, NULL, 0),
	FIELD_STR(T, 11, caller, NULL, 0),
	FIELD_U64(T, 12, restores, NULL, 0),
	FIELD_OBJ(T, 13, content, NULL, 0, stack_content),
	FIELD_STRS(T, 14, unlisted, NULL, 0),
	FIELD_MAP(T, 15, previous_images, NULL, 0, image_pins),
	FIELD_MAP(T, 16, previous_logins, NULL, 0, container_spec),
};
#undef T
TABLE_DEFINE(stack_version, stack_version_fields, TABLE_REST(stack_version));
