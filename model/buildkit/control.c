/*
 * Field tables of BuildKit's messages. See control.h.
 */
#include "model/buildkit/control.h"

#define T struct bk_cache_options
static const struct field cache_options_fields[] = {
	FIELD_STR(T, 1, old_export_ref, NULL, 0),
	FIELD_STRS(T, 2, old_import_refs, NULL, 0),
	FIELD_STRMAP(T, 3, old_export_attrs, NULL, 0),
	FIELD_LIST(T, 4, exports, NULL, 0, bk_target),
	FIELD_LIST(T, 5, imports, NULL, 0, bk_target),
};
#undef T
TABLE_DEFINE(bk_cache_options, cache_options_fields);

#define T struct bk_solve_request
static const struct field solve_request_fields[] = {
	FIELD_STR(T, 1, ref, NULL, 0),
	FIELD_PTR(T, 2, definition, NULL, 0, bk_definition),
	FIELD_STR(T, 3, old_exporter, NULL, 0),
	FIELD_STRMAP(T, 4, old_exporter_attrs, NULL, 0),
	FIELD_STR(T, 5, session, NULL, 0),
	FIELD_STR(T, 6, frontend, NULL, 0),
	FIELD_STRMAP(T, 7, frontend_attrs, NULL, 0),
	FIELD_OBJ(T, 8, cache, NULL, 0, bk_cache_options),
	FIELD_STRS(T, 9, entitlements, NULL, 0),
	FIELD_MAP(T, 10, frontend_inputs, NULL, 0, bk_definition),
	FIELD_BYTES(T, 12, source_policy, NULL, 0),
	FIELD_LIST(T, 13, exporters, NULL, 0, bk_target),
	FIELD_BOOL(T, 14, session_exporter, NULL, 0),
	FIELD_STR(T, 15, source_policy_session, NULL, 0),
	FIELD_BOOL(T, 17, proxy_network, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_solve_request, solve_request_fields);

#define T struct bk_solve_response
static const struct field solve_response_fields[] = {
	FIELD_STRMAP(T, 1, exporter_response, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_solve_response, solve_response_fields);

#define T struct bk_status_request
static const struct field status_request_fields[] = {
	FIELD_STR(T, 1, ref, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_status_request, status_request_fields);

#define T struct bk_vertex
static const struct field vertex_fields[] = {
	FIELD_STR(T, 1, digest, NULL, 0),
	FIELD_STR(T, 3, name, NULL, 0),
	FIELD_BOOL(T, 4, cached, NULL, 0),
	FIELD_OBJ(T, 5, started, NULL, 0, bk_time),
	FIELD_OBJ(T, 6, completed, NULL, 0, bk_time),
	FIELD_STR(T, 7, error, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_vertex, vertex_fields);

#define T struct bk_vertex_status
static const struct field vertex_status_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_STR(T, 2, vertex, NULL, 0),
	FIELD_INT(T, 4, current),
	FIELD_INT(T, 5, total),
	FIELD_OBJ(T, 6, timestamp, NULL, 0, bk_time),
	FIELD_OBJ(T, 7, started, NULL, 0, bk_time),
	FIELD_OBJ(T, 8, completed, NULL, 0, bk_time),
};
#undef T
TABLE_DEFINE(bk_vertex_status, vertex_status_fields);

#define T struct bk_vertex_log
static const struct field vertex_log_fields[] = {
	FIELD_STR(T, 1, vertex, NULL, 0),
	FIELD_OBJ(T, 2, timestamp, NULL, 0, bk_time),
	FIELD_INT(T, 3, stream),
	FIELD_BYTES(T, 4, data, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_vertex_log, vertex_log_fields);

#define T struct bk_source_info
static const struct field source_info_fields[] = {
	FIELD_STR(T, 1, filename, NULL, 0),
	FIELD_BYTES(T, 2, data, NULL, 0),
	FIELD_STR(T, 4, language, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_source_info, source_info_fields);

#define T struct bk_position
static const struct field position_fields[] = {
	FIELD_INT(T, 1, line),
};
#undef T
TABLE_DEFINE(bk_position, position_fields);

#define T struct bk_range
static const struct field range_fields[] = {
	FIELD_OBJ(T, 1, start, NULL, 0, bk_position),
	FIELD_OBJ(T, 2, end, NULL, 0, bk_position),
};
#undef T
TABLE_DEFINE(bk_range, range_fields);

#define T struct bk_vertex_warning
static const struct field vertex_warning_fields[] = {
	FIELD_STR(T, 1, vertex, NULL, 0),
	FIELD_INT(T, 2, level),
	FIELD_STR(T, 3, message, NULL, 0),
	FIELD_OBJ(T, 6, info, NULL, 0, bk_source_info),
	FIELD_LIST(T, 7, ranges, NULL, 0, bk_range),
};
#undef T
TABLE_DEFINE(bk_vertex_warning, vertex_warning_fields);

#define T struct bk_status
static const struct field status_fields[] = {
	FIELD_LIST(T, 1, vertices, NULL, 0, bk_vertex),
	FIELD_LIST(T, 2, statuses, NULL, 0, bk_vertex_status),
	FIELD_LIST(T, 3, logs, NULL, 0, bk_vertex_log),
	FIELD_LIST(T, 4, warnings, NULL, 0, bk_vertex_warning),
};
#undef T
TABLE_DEFINE(bk_status, status_fields);

#define T struct bk_filters
static const struct field filters_fields[] = {
	FIELD_STRS(T, 1, filters, NULL, 0),
	FIELD_INT(T, 2, age_ns),
};
#undef T
TABLE_DEFINE(bk_filters, filters_fields);

#define T struct bk_workers
static const struct field workers_fields[] = {
	FIELD_LIST(T, 1, list, NULL, 0, bk_worker),
};
#undef T
TABLE_DEFINE(bk_workers, workers_fields);

#define T struct bk_info
static const struct field info_fields[] = {
	FIELD_OBJ(T, 1, version, NULL, 0, bk_version),
};
#undef T
TABLE_DEFINE(bk_info, info_fields);

#define T struct bk_prune_request
static const struct field prune_request_fields[] = {
	FIELD_STRS(T, 1, filters, NULL, 0), FIELD_BOOL(T, 2, all, NULL, 0),
	FIELD_INT(T, 3, keep_ns),           FIELD_INT(T, 4, reserved_bytes),
	FIELD_INT(T, 5, max_used_bytes),    FIELD_INT(T, 6, min_free_bytes),
};
#undef T
TABLE_DEFINE(bk_prune_request, prune_request_fields);

#define T struct bk_usage
static const struct field usage_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_BOOL(T, 2, is_mutable, NULL, 0),
	FIELD_BOOL(T, 3, in_use, NULL, 0),
	FIELD_INT(T, 4, size),
	FIELD_OBJ(T, 6, created, NULL, 0, bk_time),
	FIELD_OBJ(T, 7, last_used, NULL, 0, bk_time),
	FIELD_INT(T, 8, usage_count),
	FIELD_STR(T, 9, description, NULL, 0),
	FIELD_STR(T, 10, type, NULL, 0),
	FIELD_BOOL(T, 11, shared, NULL, 0),
	FIELD_STRS(T, 12, parents, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_usage, usage_fields);

#define T struct bk_usages
static const struct field usages_fields[] = {
	FIELD_LIST(T, 1, list, NULL, 0, bk_usage),
};
#undef T
TABLE_DEFINE(bk_usages, usages_fields);
