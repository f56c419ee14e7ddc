/*
 * Finding host paths on this node. See host_sources.h.
 */
#include "agent/mover/files/host_sources.h"

#include <limits.h>

#include "agent/engine/engine_volumes.h"
#include "agent/volume/mount_call.h"
#include "agent/volume/volume_local.h"
#include "base/path/path_pattern.h"
#include "base/str.h"
#include "model/service/mount.h"

char *host_path_resolve(const char *path, struct err *e)
{
	auto_free char *head = xstrdup(path), *real = NULL, *all = NULL;
	struct stat st;

	if (mount_probe(path, e) < 0)
		return NULL;
	while (!(real = realpath(*head ? head : "/", NULL))) {
		if (errno != ENOENT || !strchr(head, '/')) {
			(void)err_sys(e, "cannot find %.300s", head);
			return NULL;
		}
		if (lstat(head, &st) == 0) {
			(void)err_set(e, -ENOENT,
				      "the link %.300s leads nowhere; create its target", head);
			return NULL;
		}
		*strrchr(head, '/') = '\0';
	}
	all = xasprintf("%s%s", real, path + strlen(head));
	return path_normalize(all);
}

void host_path_aliases_add(const struct volume_order *o, const char *path, const char *real,
			   struct strmap *ret)
{
	const char *names[] = {path, real, strmap_get(&o->volumes, path)};

	for (size_t i = 0; str_is_set(real) && i < ARRAY_LEN(names); i++)
		if (str_is_set(names[i]))
			strmap_set(ret, names[i], "");
}

bool name_is_of_restore(const char *name)
{
	return str_has_prefix(name, STAGE_PREFIX) || str_has_prefix(name, REPLACED_PREFIX);
}

bool host_sources_spare(const struct host_sources *s, const char *name, const struct stat *st)
{
	LIST_EACH (dir, &s->spared_dirs)
		if (dir->st_dev == st->st_dev && dir->st_ino == st->st_ino)
			return true;
	return name_is_of_restore(name);
}

static void spared_add(struct host_sources *s, const char *path)
{
	auto_free char *real = host_path_resolve(path, NULL);
	struct stat st;

	if (!real || stat(real, &st) < 0)
		return;
	strs_add(&s->spared, real);
	*LIST_ADD(&s->spared_dirs) = st;
}

/* A service may mount a volume's files by their path, so those are not spared. */
static bool path_is_spared(const struct host_sources *s, const char *real)
{
	STRS_EACH (dir, &s->spared)
		if (path_is_within(real, dir) && !strstr(real + strlen(dir), "/_data"))
			return true;
	return path_is_system(real);
}

/* A volume that existed before keeps its own options, whatever the service's mount says. */
static int volume_device_check(const char *volumes_dir, const struct strmap_entry *path,
			       struct err *e)
{
	auto_free char *dir = xasprintf("%s/%s", volumes_dir, path->value);
	auto_free char *device = NULL;
	struct volume v = {0};
	int rc = volume_read(dir, &v);

	device = path_normalize(str_or_empty(strmap_get(&v.options, "device")));
	table_done(&volume_table, &v);
	if (rc < 0 || str_same(device, path->key))
		return 0;
	return err_set(e, -EINVAL,
		       "volume %.100s was created with other options, and does not mount %.200s; "
		       "give the service's mount the volume's options",
		       path->value, path->key);
}

static int source_add(struct host_sources *s, const char *path, bool restores, struct err *e)
{
	auto_free char *name = volume_dir_name(path), *real = NULL;
	struct stat st = {.st_mode = S_IFDIR};

	if (strstr(path, "{{"))
		return err_set(e, -EINVAL,
			       "the host path %.200s differs between nodes or tasks; use only "
			       ".Service.Name and .Task.Slot in it",
			       path);
	if (strlen(name) > NAME_MAX)
		return err_set(e, -ENAMETOOLONG,
			       "the host path %.200s is too long; mount a shorter link to it",
			       path);
	real = host_path_resolve(path, e);
	if (!real)
		return e->code;
	if (stat(real, &st) < 0 && (errno != ENOENT || !restores))
		return err_sys(e, "cannot read the host path %.300s", path);
	strmap_set(&s->real, path,
		   path_is_spared(s, real) || (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode))
			   ? ""
			   : real);
	return 0;
}

int host_sources_find(const struct engine *engine, const struct volume_order *o,
		      const char *repository, bool restores, struct host_sources *ret,
		      struct err *e)
{
	auto_free char *volumes_dir = xasprintf("%s/volumes", engine->config.data_root);

	if (!volumes_count_paths(&o->volumes))
		return 0;
	spared_add(ret, engine->config.data_root);
	spared_add(ret, volumes_dir);
	if (repository)
		spared_add(ret, repository);
	LIST_EACH (path, &o->volumes)
		if (volume_is_path(path->key) &&
		    ((str_is_set(path->value) && volume_device_check(volumes_dir, path, e) < 0) ||
		     source_add(ret, path->key, restores, e) < 0))
			return e->code;
	return 0;
}

void host_sources_done(struct host_sources *s)
{
	strmap_done(&s->real);
	strs_done(&s->spared);
	free(s->spared_dirs.v);
	*s = (struct host_sources){0};
}
