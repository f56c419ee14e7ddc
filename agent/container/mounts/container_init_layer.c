/*
 * The init layer: /.dockerenv and /etc/mtab, which programs expect in every Docker container.
 *
 * All containers share one such directory as a read-only overlay layer. Its files are therefore
 * not in the writable layer, from which `diff` and `commit` read. It also has the mount points of
 * the generated files in /etc, so that a start need not create them in each writable layer.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>

#include "agent/container/mounts/container_init_layer.h"
#include "base/file.h"
#include "base/fs/lookup.h"
#include "runtime/image/snapshot/snapshot.h"

static pthread_mutex_t init_layer_lock = PTHREAD_MUTEX_INITIALIZER;

static bool init_layer_sync(int dir, const char *name)
{
	auto_close int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd >= 0 && fsync(fd) == 0;
}

static bool init_layer_add_file(int dir, const char *name, mode_t mode)
{
	auto_close int fd = openat(dir, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

	return fd >= 0 && fchmod(fd, mode) == 0 && fsync(fd) == 0;
}

/* Sets each mode explicitly, so that the daemon's umask has no effect. */
static int init_layer_fill(const char *path, struct err *e)
{
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (dir < 0)
		return err_sys(e, "cannot open %s", path);
	if (!init_layer_add_file(dir, ".dockerenv", 0755) ||
	    (mkdirat(dir, "etc", 0700) < 0 && errno != EEXIST) ||
	    fchmodat(dir, "etc", 0755, 0) < 0 ||
	    (symlinkat("/proc/mounts", dir, "etc/mtab") < 0 && errno != EEXIST) ||
	    !init_layer_add_file(dir, "etc/hosts", 0644) ||
	    !init_layer_add_file(dir, "etc/hostname", 0644) ||
	    !init_layer_add_file(dir, "etc/resolv.conf", 0644) || !init_layer_sync(dir, "etc") ||
	    fsync(dir) < 0)
		return err_sys(e, "cannot create the init layer %s", path);
	return 0;
}

/* Builds the layer under another name, because a layer must not change once it is mounted. */
static int init_layer_create(const char *path, struct err *e)
{
	auto_free char *draft = xasprintf("%s.new", path);
	int rc = dir_make(draft, 0755, e);

	if (rc == 0)
		rc = init_layer_fill(draft, e);
	if (rc == 0 && rename(draft, path) < 0)
		rc = err_sys(e, "cannot create the init layer %s", path);
	return rc;
}

char *container_init_layer_ensure(const struct engine *engine, struct err *err)
{
	auto_free char *path = xasprintf("%s/init-layer", engine->config.data_root);
	int rc;

	pthread_mutex_lock(&init_layer_lock);
	rc = file_exists(AT_FDCWD, path);
	if (rc < 0)
		(void)err_code(err, rc, "cannot access %s", path);
	else if (rc == 0)
		rc = init_layer_create(path, err);
	pthread_mutex_unlock(&init_layer_lock);
	return rc < 0 ? NULL : TAKE_PTR(path);
}

int container_init_layer(const struct engine *engine, struct strs *lowers, struct err *err)
{
	auto_free char *path = container_init_layer_ensure(engine, err);

	if (!path)
		return err->code;
	snapshot_add_init_layer(lowers, path);
	return 0;
}
