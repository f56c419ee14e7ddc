/*
 * BuildKit's Control service, which a client calls over POST /grpc.
 */
#pragma once

#include "model/buildkit/common.h"

#define BK_CONTROL "/moby.buildkit.v1.Control/"
#define BK_SOLVE BK_CONTROL "Solve"              /* bk_solve_request, bk_solve_response */
#define BK_STATUS BK_CONTROL "Status"            /* bk_status_request, a stream of bk_status */
#define BK_LIST_WORKERS BK_CONTROL "ListWorkers" /* bk_filters, bk_workers */
#define BK_INFO BK_CONTROL "Info"                /* bk_empty, bk_info */
#define BK_DISK_USAGE BK_CONTROL "DiskUsage"     /* bk_filters, bk_usages */
#define BK_PRUNE BK_CONTROL "Prune"              /* bk_prune_request, a stream of bk_usage */
/* Streams of bk_bytes carry a session. The metadata are in session.h. */
#define BK_SESSION BK_CONTROL "Session"

#define BK_FRONTEND_DOCKERFILE "dockerfile.v0"
#define BK_FRONTEND_GATEWAY "gateway.v0"

/* ---- Solve ---- */

struct bk_cache_options {
	char *old_export_ref;
	struct strs old_import_refs;
	struct strmap old_export_attrs;
	LIST_OF(struct bk_target) exports;
	LIST_OF(struct bk_target) imports;
};
extern const struct table bk_cache_options_table;

struct bk_solve_request {
	char *ref;                        /* chosen by the client; identifies the build */
	struct bk_definition *definition; /* NULL unless the client builds raw LLB */
	char *old_exporter;               /* applies only if `exporters` is empty */
	struct strmap old_exporter_attrs;
	char *session;
	char *frontend; /* not set in gateway mode */
	struct strmap frontend_attrs;
	struct bk_cache_options cache;
	struct strs entitlements;
	MAP_OF(struct bk_definition) frontend_inputs;
	struct bytes source_policy;
	LIST_OF(struct bk_target) exporters;
	bool session_exporter;
	char *source_policy_session;
	bool proxy_network;
};
extern const struct table bk_solve_request_table;

struct bk_solve_response {
	struct strmap exporter_response;
};
extern const struct table bk_solve_response_table;

/* ---- Status ---- */

struct bk_status_request {
	char *ref;
};
extern const struct table bk_status_request_table;

struct bk_vertex {
	char *digest;
	char *name;
	bool cached;
	struct bk_time started;
	struct bk_time completed;
	char *error;
};
extern const struct table bk_vertex_table;

struct bk_vertex_status {
	char *id; /* the text that is shown */
	char *vertex;
	int64_t current;
	int64_t total;
	struct bk_time timestamp;
	struct bk_time started;
	struct bk_time completed;
};
extern const struct table bk_vertex_status_table;

struct bk_vertex_log {
	char *vertex;
	struct bk_time timestamp;
	int64_t stream; /* 1 for stdout, 2 for stderr */
	struct bytes data;
};
extern const struct table bk_vertex_log_table;

struct bk_source_info {
	char *filename;
	struct bytes data;
	char *language;
};
extern const struct table bk_source_info_table;

struct bk_position {
	int64_t line;
};
extern const struct table bk_position_table;

struct bk_range {
	struct bk_position start;
	struct bk_position end;
};
extern const struct table bk_range_table;

struct bk_vertex_warning {
	char *vertex;
	int64_t level;
	char *message;
	struct bk_source_info info;
	LIST_OF(struct bk_range) ranges;
};
extern const struct table bk_vertex_warning_table;

struct bk_status {
	LIST_OF(struct bk_vertex) vertices;
	LIST_OF(struct bk_vertex_status) statuses;
	LIST_OF(struct bk_vertex_log) logs;
	LIST_OF(struct bk_vertex_warning) warnings;
};
extern const struct table bk_status_table;

/* ---- Workers and the cache ---- */

/* ListWorkersRequest and DiskUsageRequest */
struct bk_filters {
	struct strs filters;
	int64_t age_ns; /* DiskUsage only */
};
extern const struct table bk_filters_table;

struct bk_workers {
	LIST_OF(struct bk_worker) list;
};
extern const struct table bk_workers_table;

struct bk_info {
	struct bk_version version;
};
extern const struct table bk_info_table;

struct bk_prune_request {
	struct strs filters;
	bool all;
	int64_t keep_ns;
	int64_t reserved_bytes;
	int64_t max_used_bytes;
	int64_t min_free_bytes;
};
extern const struct table bk_prune_request_table;

struct bk_usage {
	char *id;
	bool is_mutable;
	bool in_use;
	int64_t size;
	struct bk_time created;
	struct bk_time last_used;
	int64_t usage_count;
	char *description;
	char *type;
	bool shared;
	struct strs parents;
};
extern const struct table bk_usage_table;

struct bk_usages {
	LIST_OF(struct bk_usage) list;
};
extern const struct table bk_usages_table;
