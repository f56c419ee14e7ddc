/*
 * Messages that several of BuildKit's gRPC services share.
 *
 * The structs in this module have only the fields that Shoal uses or must refuse. The decoder skips
 * all others.
 */
#pragma once

#include "base/table/protobuf.h"

/* A message without fields, or one whose fields do not matter. */
struct bk_empty {
	char unused;
};
extern const struct table bk_empty_table;

/* BytesMessage: a piece of a byte stream. */
struct bk_bytes {
	struct bytes data;
};
extern const struct table bk_bytes_table;

/* google.protobuf.Timestamp */
struct bk_time {
	int64_t seconds;
	int64_t nanos;
};
extern const struct table bk_time_table;

/* Convert from and to nanoseconds since the epoch. In both forms, zero means "not set". */
struct bk_time bk_time_from_ns(int64_t ns);
int64_t bk_time_to_ns(struct bk_time t);

/* google.protobuf.Any */
struct bk_any {
	char *type_url;
	struct bytes value;
};
extern const struct table bk_any_table;

/* The type of an error detail whose value is JSON with the Dockerfile and the failed lines. */
#define BK_SOURCE_DETAIL "github.com/moby/buildkit/errdefs.Source+json"

/* google.rpc.Status */
struct bk_error {
	int64_t code;
	char *message;
	LIST_OF(struct bk_any) details;
};
extern const struct table bk_error_table;

/* An exporter or a remote cache: Exporter and CacheOptionsEntry. */
struct bk_target {
	char *type;
	struct strmap attrs;
};
extern const struct table bk_target_table;

struct bk_platform {
	char *architecture;
	char *os;
	char *variant;
};
extern const struct table bk_platform_table;

struct bk_version {
	char *package;
	char *version;
	char *revision;
};
extern const struct table bk_version_table;

#define BK_LABEL_SNAPSHOTTER "org.mobyproject.buildkit.worker.snapshotter"
#define BK_LABEL_HOST_GATEWAY "org.mobyproject.buildkit.worker.moby.host-gateway-ip"

struct bk_worker {
	char *id;
	struct strmap labels;
	LIST_OF(struct bk_platform) platforms;
	struct bk_version version;
};
extern const struct table bk_worker_table;

/* ---- LLB, BuildKit's graph of operations. Shoal uses it only to name a build's result. ---- */

struct bk_op_input {
	char *digest;
};
extern const struct table bk_op_input_table;

struct bk_op_source {
	char *identifier;
};
extern const struct table bk_op_source_table;

struct bk_op {
	LIST_OF(struct bk_op_input) inputs;
	struct bk_op_source *source;
};
extern const struct table bk_op_table;

struct bk_definition {
	LIST_OF(struct bk_op) ops;        /* each is identified by the digest of its encoding */
	MAP_OF(struct bk_empty) metadata; /* by that digest */
};
extern const struct table bk_definition_table;
