/*
 * The tables of a build request, which are used only to copy and free it.
 */
#include "builder/common/request.h"

#define T struct build_target
static const struct field build_target_fields[] = {
	FIELD_STR(T, 0, type, "Type", 0),
	FIELD_STRMAP(T, 0, attrs, "Attrs", 0),
};
#undef T
TABLE_DEFINE(build_target, build_target_fields);

static const struct field build_targets_fields[] = {
	FIELD_LIST(struct build_targets, 0, list, "List", 0, build_target),
};
TABLE_DEFINE(build_targets, build_targets_fields, .transparent = true);

#define T struct build_prior_result
static const struct field build_prior_result_fields[] = {
	FIELD_STR(T, 0, chain, NULL, 0),
	FIELD_STR(T, 0, config, NULL, 0),
};
#undef T
static TABLE_DEFINE(build_prior_result, build_prior_result_fields);

#define T struct build_run_options
static const struct field build_run_options_fields[] = {
	FIELD_STR(T, 0, network, NULL, 0),         FIELD_STRS(T, 0, hosts, NULL, 0),
	FIELD_STRS(T, 0, ulimits, NULL, 0),        FIELD_STR(T, 0, hostname, NULL, 0),
	FIELD_STR(T, 0, cgroup_parent, NULL, 0),   FIELD_STR(T, 0, cpuset_cpus, NULL, 0),
	FIELD_STR(T, 0, cpuset_mems, NULL, 0),     FIELD_I64(T, 0, memory, NULL, 0),
	FIELD_I64(T, 0, memory_swap, NULL, 0),     FIELD_I64(T, 0, shm_size, NULL, 0),
	FIELD_I64(T, 0, cpu_shares, NULL, 0),      FIELD_I64(T, 0, cpu_period, NULL, 0),
	FIELD_I64(T, 0, cpu_quota, NULL, 0),       FIELD_BOOL(T, 0, allow_host_network, NULL, 0),
	FIELD_BOOL(T, 0, allow_insecure, NULL, 0),
};
#undef T
static TABLE_DEFINE(build_run_options, build_run_options_fields);

#define T struct build_request
static const struct field build_request_fields[] = {
	FIELD_STR(T, 0, context, NULL, 0),
	FIELD_STR(T, 0, context_mount, NULL, 0),
	FIELD_STR(T, 0, dockerfile_mount, NULL, 0),
	FIELD_STR(T, 0, dockerfile, NULL, 0),
	FIELD_STRMAP(T, 0, contexts, NULL, 0),
	FIELD_STRMAP(T, 0, context_keys, NULL, 0),
	FIELD_MAP(T, 0, inputs, NULL, 0, build_prior_result),
	FIELD_STR(T, 0, target, NULL, 0),
	FIELD_STRS(T, 0, platforms, NULL, 0),
	FIELD_STRMAP(T, 0, args, NULL, 0),
	FIELD_STRMAP(T, 0, labels, NULL, 0),
	FIELD_OPT_I64(T, 0, epoch_s, NULL, 0),
	FIELD_BOOL(T, 0, pull, NULL, 0),
	FIELD_BOOL(T, 0, no_cache, NULL, 0),
	FIELD_STRS(T, 0, no_cache_stages, NULL, 0),
	FIELD_OBJ(T, 0, cache_from, NULL, 0, build_targets),
	FIELD_STRS(T, 0, warnings, NULL, 0),
	FIELD_BOOL(T, 0, refuse_policy_file, NULL, 0),
	FIELD_BOOL(T, 0, classic, NULL, 0),
	FIELD_BOOL(T, 0, squash, NULL, 0),
	FIELD_OBJ(T, 0, run, NULL, 0, build_run_options),
};
#undef T
TABLE_DEFINE(build_request, build_request_fields);
