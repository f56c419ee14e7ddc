/*
 * The tables of a plan. The numbered fields of a step make up its cache key, so a change to them
 * invalidates existing build caches.
 */
#include "builder/plan/planner.h"

static const char *const source_kinds[] = {"context", "url", "git"};
static const char *const input_kinds[] = {"nothing", "stage", "source"};
static const char *const networks[] = {"default", "none", "host"};
const char *const plan_mount_types[PLAN_MOUNT_SSH + 1] = {"bind", "cache", "tmpfs", "secret",
							  "ssh"};
const char *const plan_sharing_modes[CACHE_LOCKED + 1] = {"shared", "private", "locked"};

#define T struct plan_source
static const struct field plan_source_fields[] = {
	FIELD_ENUM(T, 0, kind, "kind", 0, source_kinds),
	FIELD_STR(T, 0, name, "name", FIELD_OMIT),
	FIELD_STR(T, 0, location, "location", FIELD_OMIT),
	FIELD_STRS(T, 0, paths, "paths", FIELD_OMIT),
	FIELD_STR(T, 0, filename, "filename", FIELD_OMIT),
	FIELD_STR(T, 0, checksum, "checksum", FIELD_OMIT),
	FIELD_BOOL(T, 0, keep_git_dir, "keep_git_dir", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(plan_source, plan_source_fields);

static const struct field plan_input_fields[] = {
	FIELD_ENUM(struct plan_input, 1, kind, "kind", 0, input_kinds),
	FIELD_U32(struct plan_input, 0, index, "index", 0),
};
static TABLE_DEFINE(plan_input, plan_input_fields);

static const struct field plan_file_fields[] = {
	FIELD_STR(struct plan_file, 1, name, "name", FIELD_OMIT),
	FIELD_STR(struct plan_file, 2, content, "content", FIELD_OMIT),
};
static TABLE_DEFINE(plan_file, plan_file_fields);

#define T struct plan_copy_item
static const struct field plan_copy_item_fields[] = {
	FIELD_OBJ(T, 1, input, "input", FIELD_OMIT, plan_input),
	FIELD_STR(T, 2, path, "path", FIELD_OMIT),
	FIELD_OBJ(T, 3, file, "file", FIELD_OMIT, plan_file),
	FIELD_BOOL(T, 4, unpack, "unpack", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(plan_copy_item, plan_copy_item_fields);

#define T struct plan_copy
static const struct field plan_copy_fields[] = {
	FIELD_LIST(T, 1, items, "items", 0, plan_copy_item),
	FIELD_STR(T, 2, dest, "dest", 0),
	FIELD_STR(T, 3, chown, "chown", FIELD_OMIT),
	FIELD_STR(T, 4, chmod, "chmod", FIELD_OMIT),
	FIELD_STRS(T, 5, exclude, "exclude", FIELD_OMIT),
	FIELD_BOOL(T, 6, link, "link", FIELD_OMIT),
	FIELD_BOOL(T, 7, parents, "parents", FIELD_OMIT),
	FIELD_BOOL(T, 8, classic, "classic", FIELD_OMIT),
	FIELD_BOOL(T, 9, same_group, "same_group", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(plan_copy, plan_copy_fields);

#define T struct plan_mount
static const struct field plan_mount_fields[] = {
	FIELD_ENUM(T, 1, type, "type", 0, plan_mount_types),
	FIELD_STR(T, 2, target, "target", FIELD_OMIT),
	FIELD_OBJ(T, 3, input, "input", FIELD_OMIT, plan_input),
	FIELD_STR(T, 4, source, "source", FIELD_OMIT),
	FIELD_STR(T, 5, id, "id", FIELD_OMIT),
	FIELD_STR(T, 6, env, "env", FIELD_OMIT),
	FIELD_ENUM(T, 0, sharing, "sharing", FIELD_OMIT, plan_sharing_modes),
	FIELD_BOOL(T, 7, read_only, "read_only", FIELD_OMIT),
	FIELD_BOOL(T, 8, required, "required", FIELD_OMIT),
	FIELD_U32(T, 9, mode, "mode", FIELD_OMIT),
	FIELD_U32(T, 10, uid, "uid", FIELD_OMIT),
	FIELD_U32(T, 11, gid, "gid", FIELD_OMIT),
	FIELD_I64(T, 12, size, "size", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(plan_mount, plan_mount_fields);

#define T struct plan_run
static const struct field plan_run_fields[] = {
	FIELD_STRS(T, 1, args, "args", 0),
	FIELD_STRS(T, 2, env, "env", 0),
	FIELD_STRS(T, 0, proxy_env, "proxy_env", FIELD_OMIT),
	FIELD_STR(T, 3, user, "user", FIELD_OMIT),
	FIELD_STR(T, 4, cwd, "cwd", 0),
	FIELD_OBJ(T, 5, script, "script", FIELD_OMIT, plan_file),
	FIELD_LIST(T, 6, mounts, "mounts", FIELD_OMIT, plan_mount),
	FIELD_ENUM(T, 7, network, "network", FIELD_OMIT, networks),
	FIELD_BOOL(T, 8, insecure, "insecure", FIELD_OMIT),
	FIELD_STRS(T, 9, volumes, "volumes", FIELD_OMIT),
	FIELD_BOOL(T, 10, classic, "classic", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(plan_run, plan_run_fields);

static const struct field plan_mkdir_fields[] = {
	FIELD_STR(struct plan_mkdir, 1, path, "path", 0),
	FIELD_STR(struct plan_mkdir, 2, user, "user", FIELD_OMIT),
};
TABLE_DEFINE(plan_mkdir, plan_mkdir_fields);

static const struct field build_lines_fields[] = {
	FIELD_U32(struct build_lines, 0, first, "first", 0),
	FIELD_U32(struct build_lines, 0, last, "last", 0),
};
static TABLE_DEFINE(build_lines, build_lines_fields);

#define T struct plan_step
static const struct field plan_step_fields[] = {
	FIELD_PTR(T, 0, run, "run", FIELD_OMIT, plan_run),
	FIELD_PTR(T, 0, copy, "copy", FIELD_OMIT, plan_copy),
	FIELD_PTR(T, 0, mkdir, "mkdir", FIELD_OMIT, plan_mkdir),
	FIELD_STR(T, 0, name, "name", FIELD_OMIT),
	FIELD_STR(T, 0, instruction, "instruction", FIELD_OMIT),
	FIELD_STR(T, 0, history, "history", FIELD_OMIT),
	FIELD_OBJ(T, 0, lines, NULL, 0, build_lines),
};
#undef T
TABLE_DEFINE(plan_step, plan_step_fields);

#define T struct plan_stage
static const struct field plan_stage_fields[] = {
	FIELD_STR(T, 0, name, "name", FIELD_OMIT),
	FIELD_STR(T, 0, platform, "platform", 0),
	FIELD_STR(T, 0, requested, NULL, 0),
	FIELD_OBJ(T, 0, base, "base", FIELD_OMIT, plan_input),
	FIELD_OBJ(T, 0, from, "from", 0, plan_step),
	FIELD_LIST(T, 0, steps, "steps", 0, plan_step),
	FIELD_OBJ(T, 0, config, "config", 0, image_config),
	FIELD_BOOL(T, 0, no_cache, "no_cache", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(plan_stage, plan_stage_fields);

static const struct field plan_warning_fields[] = {
	FIELD_STR(struct plan_warning, 0, message, "message", 0),
	FIELD_OBJ(struct plan_warning, 0, lines, NULL, 0, build_lines),
};
static TABLE_DEFINE(plan_warning, plan_warning_fields);

static const struct field plan_fields[] = {
	FIELD_LIST(struct plan, 0, stages, "stages", 0, plan_stage),
	FIELD_LIST(struct plan, 0, sources, "sources", 0, plan_source),
	FIELD_LIST(struct plan, 0, warnings, "warnings", 0, plan_warning),
	FIELD_OPT_I64(struct plan, 0, epoch_s, "epoch_s", FIELD_OMIT),
};
TABLE_DEFINE(plan, plan_fields);

void plan_done(struct plan *plan)
{
	table_done(&plan_table, plan);
	free(plan->targets.v);
	*plan = (struct plan){0};
}
