/*
 * BuildKit's LLBBridge service.
 *
 * In gateway mode, a client starts Control.Solve without saying what to build. It then asks for the
 * build through this service, and hands back the result that Control.Solve is to export.
 */
#pragma once

#include "model/buildkit/common.h"

#define BK_GATEWAY "/moby.buildkit.v1.frontend.LLBBridge/"
#define BK_GATEWAY_PING BK_GATEWAY "Ping"         /* bk_empty, bk_pong */
#define BK_GATEWAY_SOLVE BK_GATEWAY "Solve"       /* bk_gateway_request, bk_gateway_response */
#define BK_GATEWAY_EVALUATE BK_GATEWAY "Evaluate" /* bk_ref, bk_empty */
#define BK_GATEWAY_RETURN BK_GATEWAY "Return"     /* bk_return, bk_empty */

/* The metadata key whose value is the `ref` of Control.Solve. */
#define BK_BUILD_ID "buildkit-controlapi-buildid"

/* The key of a result's metadata for the image's configuration. With `refs`, "/PLATFORM" follows.
 */
#define BK_IMAGE_CONFIG "containerimage.config"

struct bk_capability {
	char *id;
	bool enabled;
	char *disabled_reason;
};
extern const struct table bk_capability_table;

struct bk_pong {
	LIST_OF(struct bk_capability) frontend_caps;
	LIST_OF(struct bk_capability) llb_caps;
	LIST_OF(struct bk_worker) workers;
};
extern const struct table bk_pong_table;

struct bk_gateway_request {
	struct bk_definition definition;
	char *frontend;
	struct strmap frontend_attrs;
	LIST_OF(struct bk_target) cache_imports;
	MAP_OF(struct bk_definition) frontend_inputs;
	struct bytes source_policy;
};
extern const struct table bk_gateway_request_table;

struct bk_ref {
	char *id;
	struct bk_definition definition;
};
extern const struct table bk_ref_table;

struct bk_refs {
	MAP_OF(struct bk_ref) by_platform;
};
extern const struct table bk_refs_table;

struct bk_metadata {
	char *key;
	struct bytes value;
};
extern const struct table bk_metadata_table;

/* At most one of `ref` and `refs` is set. */
struct bk_result {
	struct bk_ref *ref;
	struct bk_refs *refs;
	LIST_OF(struct bk_metadata) metadata;
	struct bytes attestations;
};
extern const struct table bk_result_table;

struct bk_gateway_response {
	struct bk_result result;
};
extern const struct table bk_gateway_response_table;

struct bk_return {
	struct bk_result result;
	struct bk_error *error;
};
extern const struct table bk_return_table;
