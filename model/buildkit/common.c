/*
 * Field tables of BuildKit's messages. See common.h.
 */
#include "model/buildkit/common.h"

#include "base/clock.h"

#define T struct bk_bytes
static const struct field bytes_fields[] = {
	FIELD_BYTES(T, 1, data, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_bytes, bytes_fields);

#define T struct bk_time
static const struct field time_fields[] = {
	FIELD_INT(T, 1, seconds),
	FIELD_INT(T, 2, nanos),
};
#undef T
TABLE_DEFINE(bk_time, time_fields);

#define T struct bk_any
static const struct field any_fields[] = {
	FIELD_STR(T, 1, type_url, NULL, 0),
	FIELD_BYTES(T, 2, value, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_any, any_fields);

#define T struct bk_error
static const struct field error_fields[] = {
	FIELD_INT(T, 1, code),
	FIELD_STR(T, 2, message, NULL, 0),
	FIELD_LIST(T, 3, details, NULL, 0, bk_any),
};
#undef T
TABLE_DEFINE(bk_error, error_fields);

#define T struct bk_target
static const struct field target_fields[] = {
	FIELD_STR(T, 1, type, "Type", 0),
	FIELD_STRMAP(T, 2, attrs, "Attrs", 0),
};
#undef T
TABLE_DEFINE(bk_target, target_fields);

#define T struct bk_platform
static const struct field platform_fields[] = {
	FIELD_STR(T, 1, architecture, NULL, 0),
	FIELD_STR(T, 2, os, NULL, 0),
	FIELD_STR(T, 3, variant, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_platform, platform_fields);

#define T struct bk_version
static const struct field version_fields[] = {
	FIELD_STR(T, 1, package, NULL, 0),
	FIELD_STR(T, 2, version, NULL, 0),
	FIELD_STR(T, 3, revision, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_version, version_fields);

#define T struct bk_worker
static const struct field worker_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_STRMAP(T, 2, labels, NULL, 0),
	FIELD_LIST(T, 3, platforms, NULL, 0, bk_platform),
	FIELD_OBJ(T, 5, version, NULL, 0, bk_version),
};
#undef T
TABLE_DEFINE(bk_worker, worker_fields);

#define T struct bk_op_input
static const struct field op_input_fields[] = {
	FIELD_STR(T, 1, digest, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_op_input, op_input_fields);

#define T struct bk_op_source
static const struct field op_source_fields[] = {
	FIELD_STR(T, 1, identifier, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_op_source, op_source_fields);

#define T struct bk_op
static const struct field op_fields[] = {
	FIELD_LIST(T, 1, inputs, NULL, 0, bk_op_input),
	FIELD_PTR(T, 3, source, NULL, 0, bk_op_source),
};
#undef T
TABLE_DEFINE(bk_op, op_fields);

#define T struct bk_definition
static const struct field definition_fields[] = {
	FIELD_LIST(T, 1, ops, NULL, 0, bk_op),
	FIELD_MAP(T, 2, metadata, NULL, 0, bk_empty),
};
#undef T
TABLE_DEFINE(bk_definition, definition_fields);

const struct table bk_empty_table = {
	.name = "bk_empty", .fields = &(const struct field){0}, .size = sizeof(struct bk_empty)};

struct bk_time bk_time_from_ns(int64_t ns)
{
	return (struct bk_time){.seconds = ns / NS_PER_SEC, .nanos = ns % NS_PER_SEC};
}

int64_t bk_time_to_ns(struct bk_time t)
{
	int64_t ns;

	if (__builtin_mul_overflow(t.seconds, NS_PER_SEC, &ns) ||
	    __builtin_add_overflow(ns, t.nanos, &ns))
		return 0;
	return ns;
}
