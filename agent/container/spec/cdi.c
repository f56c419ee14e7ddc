/*
 * Reading CDI specifications and finding devices in them. See cdi.h.
 */
#include "agent/container/spec/cdi.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "agent/container/spec/cdi_yaml.h"
#include "base/file.h"
#include "base/limits/devices.h"

#define T struct cdi_node
static const struct field cdi_node_fields[] = {
	FIELD_STR(T, 0, path, "path", FIELD_REQUIRED),
	FIELD_STR(T, 0, host_path, "hostPath", 0),
	FIELD_STR(T, 0, type, "type", 0),
	FIELD_STR(T, 0, permissions, "permissions", 0),
	FIELD_I64(T, 0, major, "major", 0),
	FIELD_I64(T, 0, minor, "minor", 0),
	FIELD_OPT_I64(T, 0, file_mode, "fileMode", 0),
	FIELD_U32(T, 0, uid, "uid", 0),
	FIELD_U32(T, 0, gid, "gid", 0),
};
#undef T
static TABLE_DEFINE(cdi_node, cdi_node_fields);

#define T struct cdi_mount
static const struct field cdi_mount_fields[] = {
	FIELD_STR(T, 0, host_path, "hostPath", FIELD_REQUIRED),
	FIELD_STR(T, 0, container_path, "containerPath", FIELD_REQUIRED),
	FIELD_STR(T, 0, type, "type", 0),
	FIELD_STRS(T, 0, options, "options", 0),
};
#undef T
static TABLE_DEFINE(cdi_mount, cdi_mount_fields);

#define T struct cdi_hook
static const struct field cdi_hook_fields[] = {
	FIELD_STR(T, 0, name, "hookName", FIELD_REQUIRED),
	FIELD_STR(T, 0, path, "path", FIELD_REQUIRED),
	FIELD_STRS(T, 0, args, "args", 0),
	FIELD_STRS(T, 0, env, "env", 0),
	FIELD_OPT_I64(T, 0, timeout, "timeout", 0),
};
#undef T
static TABLE_DEFINE(cdi_hook, cdi_hook_fields);

#define T struct cdi_edits
static const struct field cdi_edits_fields[] = {
	FIELD_STRS(T, 0, env, "env", 0),
	FIELD_LIST(T, 0, nodes, "deviceNodes", 0, cdi_node),
	FIELD_LIST(T, 0, mounts, "mounts", 0, cdi_mount),
	FIELD_LIST(T, 0, hooks, "hooks", 0, cdi_hook),
	FIELD_RAW(T, 0, gids, "additionalGids", 0),
	FIELD_RAW(T, 0, intel_rdt, "intelRdt", 0),
	FIELD_RAW(T, 0, net_devices, "netDevices", 0),
	FIELD_RAW(T, 0, cgroup_rules, "deviceCgroupRules", 0),
};
#undef T
static TABLE_DEFINE(cdi_edits, cdi_edits_fields);

#define T struct cdi_device
static const struct field cdi_device_fields[] = {
	FIELD_STR(T, 0, name, "name", FIELD_REQUIRED),
	FIELD_OBJ(T, 0, edits, "containerEdits", 0, cdi_edits),
};
#undef T
static TABLE_DEFINE(cdi_device, cdi_device_fields);

#define T struct cdi_file
static const struct field cdi_file_fields[] = {
	FIELD_STR(T, 0, version, "cdiVersion", FIELD_REQUIRED),
	FIELD_STR(T, 0, kind, "kind", FIELD_REQUIRED),
	FIELD_LIST(T, 0, devices, "devices", 0, cdi_device),
	FIELD_OBJ(T, 0, edits, "containerEdits", 0, cdi_edits),
	FIELD_STR(T, 0, path, NULL, 0),
};
#undef T
static TABLE_DEFINE(cdi_file, cdi_file_fields);

static bool cdi_name_ends(const char *name, const char *suffix)
{
	const char *dot = strrchr(name, '.');

	return dot && strcmp(dot, suffix) == 0;
}

static int cdi_file_read(const char *path, struct cdi_file *ret, struct err *e)
{
	auto_close int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	auto_buf text = BUF_INIT(LIMIT_CDI_FILE);
	json_t *root = NULL;
	int rc = fd < 0 ? -errno : file_read_fd(fd, &text);

	if (rc == -EMSGSIZE)
		return err_set(e, rc, "it is larger than %u MiB", LIMIT_CDI_FILE >> 20);
	if (rc < 0)
		return err_code(e, rc, "cannot read it");
	if (cdi_name_ends(path, ".json"))
		return json_read(&cdi_file_table, buf_text(&text), text.len, ret, e);
	rc = cdi_yaml_read(buf_text(&text), text.len, &root, e);
	if (rc == 0)
		rc = json_read_value(&cdi_file_table, root, ret, e);
	json_decref(root);
	return rc;
}

static void cdi_dir_read(const char *dir, size_t priority, struct cdi *ret)
{
	DIR *d = opendir(dir);
	const struct dirent *entry;

	while (d && (entry = readdir(d))) {
		auto_free char *path = xasprintf("%s/%s", dir, entry->d_name);
		struct cdi_file file = {0};

		if (!cdi_name_ends(entry->d_name, ".json") &&
		    !cdi_name_ends(entry->d_name, ".yaml"))
			continue;
		if (cdi_file_read(path, &file, &ret->skipped) < 0) {
			(void)err_wrap(&ret->skipped, "%s was skipped", path);
			continue;
		}
		file.path = TAKE_PTR(path);
		file.priority = priority;
		*LIST_ADD(&ret->files) = file;
	}
	if (d)
		closedir(d);
}

void cdi_load(const struct strs *dirs, struct cdi *ret)
{
	*ret = (struct cdi){0};
	for (size_t i = 0; i < dirs->n; i++)
		cdi_dir_read(dirs->v[i], i, ret);
}

void cdi_done(struct cdi *cdi)
{
	LIST_EACH (file, &cdi->files)
		table_done(&cdi_file_table, file);
	free(cdi->files.v);
}

bool cdi_has_kind(const struct cdi *cdi, const char *kind)
{
	LIST_EACH (file, &cdi->files)
		if (strcmp(file->kind, kind) == 0)
			return true;
	return false;
}

static const struct cdi_device *cdi_file_device(const struct cdi_file *file, const char *name)
{
	size_t n = strlen(file->kind);

	if (strncmp(name, file->kind, n) != 0 || name[n] != '=')
		return NULL;
	LIST_EACH (device, &file->devices)
		if (strcmp(device->name, name + n + 1) == 0)
			return device;
	return NULL;
}

int cdi_find(const struct cdi *cdi, const char *name, const struct cdi_file **ret_file,
	     const struct cdi_device **ret, struct err *e)
{
	const struct cdi_file *found = NULL, *rival = NULL;

	LIST_EACH (file, &cdi->files) {
		if (!cdi_file_device(file, name))
			continue;
		rival = found && found->priority == file->priority ? found : NULL;
		found = file;
	}
	if (!found)
		return err_set(
			e, -EINVAL, "unresolvable CDI devices %.128s: %s", name,
			cdi->skipped.code
				? err_text(&cdi->skipped)
				: "no specification in the daemon's cdi-spec-dirs defines it");
	if (rival)
		return err_set(
			e, -EINVAL,
			"unresolvable CDI devices %.128s: both %s and %s define it; remove one",
			name, rival->path, found->path);
	*ret_file = found;
	*ret = cdi_file_device(found, name);
	return 0;
}
