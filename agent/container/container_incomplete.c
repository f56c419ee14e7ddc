/*
 * Crash safety for container creation.
 *
 * A marker file exists in the container's directory from before anything else is created until its
 * record is durable. The file lists the container's anonymous volumes. Only marked directories are
 * ever removed after a crash, so that losing the database does not lose the containers' files.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/container/container_make.h"
#include "agent/container/spec/container_spec.h"
#include "agent/container/state/container_live.h"
#include "agent/volume/volume_claims.h"
#include "agent/volume/volume_local.h"
#include "agent/volume/volume_plugin.h"
#include "base/file.h"
#include "base/limits/ids.h"
#include "base/log.h"

#define MARKER "being-made"
#define NAMES_MAX (1u << 20)

/*
 * Returns CONTAINERS/.ID, the directory's name before it is marked and while it is being deleted.
 */
static char *hidden_dir(const char *dir)
{
	const char *id = strrchr(dir, '/') + 1;

	return xasprintf("%.*s.%s", (int)(id - dir), dir, id);
}

int incomplete_mark(const struct container *c, const char *dir, struct err *e)
{
	auto_free char *hidden = hidden_dir(dir);
	auto_free char *path = xasprintf("%s/" MARKER, hidden);
	auto_buf names = BUF_INIT(NAMES_MAX);
	auto_close int fd = -1;
	int rc = dir_make(hidden, 0710, e);

	LIST_EACH (m, &c->mounts)
		if (container_mount_is_anonymous(c, m))
			(void)buf_addf(&names, "%s\n", m->name);
	if (rc < 0)
		return rc;
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	rc = fd < 0 ? -errno : file_write_fd(fd, names.p, names.len);
	if (rc < 0)
		return err_code(e, rc, "cannot write %s", path);
	return rename(hidden, dir) < 0 ? err_sys(e, "cannot create %s", dir) : 0;
}

void incomplete_unmark(const char *dir)
{
	auto_free char *path = xasprintf("%s/" MARKER, dir);

	if (unlink(path) < 0 && errno != ENOENT)
		log_warn("cannot remove %s: %s", path, strerror(errno));
}

static int remove_volume(const struct engine *engine, const char *name, struct err *err)
{
	auto_free char *dir = xasprintf("%s/volumes/%s", engine->config.data_root, name);
	int rc = volume_name_check(name, err);

	if (rc < 0)
		return rc;
	rc = plugin_volume_discard(engine->plugins, name, NULL, err);
	if (rc == 0)
		rc = volume_unmount(dir, err);
	if (rc < 0)
		return rc;
	return dir_remove(AT_FDCWD, dir, err);
}

int incomplete_remove(const struct engine *engine, const char *id, struct err *err)
{
	auto_free char *dir = container_data_dir(engine, id);
	auto_free char *hidden = hidden_dir(dir);
	auto_free char *path = xasprintf("%s/" MARKER, dir);
	auto_buf names = BUF_INIT(NAMES_MAX);
	char *name, *rest;
	int rc = file_read_at(AT_FDCWD, path, &names);

	if (rc < 0 && rc != -ENOENT)
		return err_code(err, rc, "cannot read %s", path);
	rest = names.len ? names.p : NULL;
	while ((name = strsep(&rest, "\n"))) {
		rc = *name ? remove_volume(engine, name, err) : 0;
		if (rc < 0 && rc != -ENOENT)
			return rc;
	}
	/*
	 * The marker goes last, atomically with its directory, so an interrupted cleanup is
	 * retried.
	 */
	rc = snapshot_remove(engine->images, id, err);
	if (rc == 0 && rename(dir, hidden) < 0 && errno != ENOENT)
		rc = err_sys(err, "cannot remove %s", dir);
	return rc == 0 ? dir_remove(AT_FDCWD, hidden, err) : rc;
}

static void incomplete_check(struct engine *engine, const char *parent, int parent_fd,
			     const char *name, struct strs *ret)
{
	auto_free char *dir = xasprintf("%s/%s", parent, name);
	auto_free char *mark = xasprintf("%s/" MARKER, name);
	bool hidden = name[0] == '.' && strlen(name) == 1 + ID_HOST_LEN;

	if (!hidden && name[0] == '.')
		return;
	if (!hidden && faccessat(parent_fd, mark, F_OK, 0) < 0) {
		if (container_exists(engine, name))
			return;
		if (strlen(name) == ID_HOST_LEN) /* unlike lost+found */
			volume_claims_unrecorded(engine->volumes, dir);
		log_warn("%s has no record in containers.db and is kept: restore a newer "
			 "containers.db to use it, or delete it and restart the daemon",
			 dir);
		return;
	}
	if (!container_is_stored(engine, name + hidden))
		strs_add(ret, name + hidden);
	else if (!hidden)
		incomplete_unmark(dir);
}

void incomplete_find(struct engine *engine, struct strs *ret)
{
	auto_free char *path = xasprintf("%s/containers", engine->config.data_root);
	DIR *d = opendir(path);
	const struct dirent *entry;

	while (d && (entry = readdir(d)))
		incomplete_check(engine, path, dirfd(d), entry->d_name, ret);
	if (d)
		closedir(d);
}
