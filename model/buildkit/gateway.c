/*
 * Field tables of BuildKit's messages. See gateway.h.
 */
#include "model/buildkit/gateway.h"

#define T struct bk_capability
static const struct field capability_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_BOOL(T, 2, enabled, NULL, 0),
	FIELD_STR(T, 5, disabled_reason, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_capability, capability_fields);

#define T struct bk_pong
static const struct field pong_fields[] = {
	FIELD_LIST(T, 1, frontend_caps, NULL, 0, bk_capability),
	FIELD_LIST(T, 2, llb_caps, NULL, 0, bk_capability),
	FIELD_LIST(T, 3, workers, NULL, 0, bk_worker),
};
#undef T
TABLE_DEFINE(bk_pong, pong_fields);

#define T struct bk_gateway_request
static const struct field gateway_request_fields[] = {
	FIELD_OBJ(T, 1, definition, NULL, 0, bk_definition),
	FIELD_STR(T, 2, frontend, NULL, 0),
	FIELD_STRMAP(T, 3, frontend_attrs, NULL, 0),
	FIELD_LIST(T, 12, cache_imports, NULL, 0, bk_target),
	FIELD_MAP(T, 13, frontend_inputs, NULL, 0, bk_definition),
	FIELD_BYTES(T, 15, source_policy, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_gateway_request, gateway_request_fields);

#define T struct bk_ref
static const struct field ref_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_OBJ(T, 2, definition, NULL, 0, bk_definition),
};
#undef T
TABLE_DEFINE(bk_ref, ref_fields);

#define T struct bk_refs
static const struct field refs_fields[] = {
	FIELD_MAP(T, 1, by_platform, NULL, 0, bk_ref),
};
#undef T
TABLE_DEFINE(bk_refs, refs_fields);

#define T struct bk_metadata
static const struct field metadata_fields[] = {
	FIELD_STR(T, 1, key, NULL, 0),
	FIELD_BYTES(T, 2, value, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_metadata, metadata_fields);

#define T struct bk_result
static const struct field result_fields[] = {
	FIELD_PTR(T, 3, ref, NULL, 0, bk_ref),
	FIELD_PTR(T, 4, refs, NULL, 0, bk_refs),
	FIELD_LIST(T, 10, metadata, NULL, 0, bk_metadata),
	FIELD_BYTES(T, 12, attestations, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_result, result_fields);

#define T struct bk_gateway_response
static const struct field gateway_response_fields[] = {
	FIELD_OBJ(T, 3, result, NULL, 0, bk_result),
};
#undef T
TABLE_DEFINE(bk_gateway_response, gateway_response_fields);

#define T struct bk_return
static const struct field return_fields[] = {
	FIELD_OBJ(T, 1, result, NULL, 0, bk_result),
	FIELD_PTR(T, 2, error, NULL, 0, bk_error),
};
#undef T
TABLE_DEFINE(bk_return, return_fields);
