/*
 * A container's volumes and bind mounts.
 *
 * Volumes are created with the container, mounted when it starts, and unmounted when no container
 * uses them. A container uses its volumes while it has a runtime directory (live->dirty).
 */
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "agent/container/spec/container_spec.h"
#include "agent/container/container_volumes.h"
#include "agent/engine/run_dir.h"
#include "agent/volume/volume_local.h"
#include "agent/volume/volumes.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/root/path.h"
#include "runtime/container/root/rootfs.h"

/* Returns "ROOT/NAME" for the source "ROOT/NAME/_data". The caller frees it. */
static char *volume_dir(const struct container_mount *m)
{
	const char *slash = strrchr(m->source, '/');

	return xstrndup(m->source, (size_t)(slash - m->source));
}

/* ---- Creating ---- */

static int make_volume(const struct container *c, const struct container_mount *m, const char *root,
		       struct strs *ret_made, struct err *e)
{
	const struct mount *asked = container_mount_asked(c, m);
	struct volume v = {.name = m->name,
			   .created_ns = clock_wall_ns(),
			   .named = !container_mount_is_anonymous(c, m)};
	int rc;

	if (asked && asked->volume) {
		for (size_t i = 0; i < asked->volume->labels.n; i++)
			strmap_set(&v.labels, asked->volume->labels.v[i].key,
				   asked->volume->labels.v[i].value);
		if (asked->volume->driver)
			v.options = asked->volume->driver->options; /* borrowed */
	}
	if (!v.named)
		strmap_set(&v.labels, VOLUME_ANONYMOUS, "");
	rc = volume_make(root, &v, e);
	strmap_done(&v.labels);
	if (rc > 0)
		strs_add(ret_made, m->name);
	return MIN_OF(rc, 0);
}

/*
 * -v (`older`) creates a missing directory. --mount requires it to exist unless told to create it.
 */
static int make_folder(const struct container *c, const struct container_mount *m, bool older,
		       struct err *e)
{
	const struct mount *asked = container_mount_asked(c, m);
	struct stat st;

	if (stat(m->source, &st) == 0)
		return 0;
	if (older || (asked && asked->bind && asked->bind->create_mountpoint))
		return dir_make(m->source, 0755, e);
	return err_set(e, -EINVAL,
		       "invalid mount config for type \"bind\": bind source path does not exist: "
		       "%.255s",
		       m->source);
}

int container_volumes_make(const struct container *c, const char *root, struct strs *ret_made,
			   struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++) {
		const struct container_mount *m = &c->mounts.v[i];

		if (strcmp(m->type, "volume") == 0)
			rc = make_volume(c, m, root, ret_made, e);
		else if (strcmp(m->type, "bind") == 0)
			rc = make_folder(c, m, i < c->host.binds.n, e);
	}
	return rc;
}

/* ---- Populating ---- */

/* Two containers may be created concurrently with the same new volume. */
static pthread_mutex_t fill_lock = PTHREAD_MUTEX_INITIALIZER;

static bool volumes_is_empty(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *d;
	bool ret = dir != NULL;

	while (ret && (d = readdir(dir)))
		ret = strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0;
	if (dir)
		closedir(dir);
	return ret;
}

static bool wants_copy(const struct container *c, const struct container_mount *m)
{
	const struct mount *asked = container_mount_asked(c, m);
	auto_free char *dir = NULL;

	if (strcmp(m->type, "volume") != 0 || container_mount_subpath(c, m) ||
	    (asked && asked->volume && asked->volume->no_copy) ||
	    (m->mode && strstr(m->mode, "nocopy")))
		return false;
	dir = volume_dir(m);
	return volumes_is_empty(m->source) && !volume_has_options(dir);
}

static int fill_one(int root, const struct container *c, const struct container_mount *m,
		    struct err *e)
{
	auto_close int from = path_open(root, m->destination, O_RDONLY | O_DIRECTORY, 0);
	auto_close int to = -1;
	int rc;

	if (from < 0)
		return 0; /* the image has no such directory */
	to = open(m->source, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	rc = to < 0 ? err_sys(e, "cannot open %s", m->source) : rootfs_copy_up(from, to, true, e);
	/* Only empty volumes are filled, so files that power loss truncates would stay that way. */
	if (rc == 0 && (container_is_durable(c) || !container_mount_is_anonymous(c, m)) &&
	    !volumes_is_empty(m->source) && syncfs(to) < 0)
		rc = err_sys(e, "cannot sync %s", m->source);
	return rc < 0 ? err_wrap(e, "cannot populate volume %s from %s in the image", m->name,
				 m->destination)
		      : 0;
}

static int fill_all(int root, void *arg, struct err *e)
{
	const struct container *c = arg;
	int rc = 0;

	pthread_mutex_lock(&fill_lock);
	LIST_EACH (m, &c->mounts)
		if (rc == 0 && wants_copy(c, m))
			rc = fill_one(root, c, m, e);
	pthread_mutex_unlock(&fill_lock);
	return rc;
}

int container_volumes_fill(const struct container *c, const struct snapshot *s, struct err *e)
{
	auto_free char *dir = NULL;
	struct shim_config shim;
	int rc;

	LIST_EACH (m, &c->mounts)
		if (!dir && wants_copy(c, m))
			dir = volume_dir(m);
	if (!dir)
		return 0;
	shim_config_init(&shim);
	STRS_EACH (lower, &s->lowers)
		spec_strs_add(&shim.overlay.lower, lower);
	shim.overlay.upper = xstrdup(s->upper);
	shim.overlay.work = xstrdup(s->work);
	shim.overlay.options = xstrdup("redirect_dir=off");
	rc = mount_overlay_apart(&shim.overlay, dir, fill_all, (void *)(uintptr_t)c, e);
	shim_config_done(&shim);
	return rc;
}

/* ---- Mounting ---- */

/* Creates a file or directory as a mount point. Returns an O_PATH descriptor or -errno. */
static int make_target(const char *path, bool folder, struct err *e)
{
	int fd;

	if (folder ? mkdir(path, 0700) < 0 && errno != EEXIST : false)
		return err_sys(e, "cannot create %s", path);
	if (!folder) {
		fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
		if (fd < 0)
			return err_sys(e, "cannot create %s", path);
		close(fd);
	}
	fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	return fd < 0 ? err_sys(e, "cannot open %s", path) : fd;
}

/*
 * Resolves the subpath within the volume and mounts it by descriptor, so that a symlink written by
 * another container cannot redirect the mount out of the volume.
 */
static int mount_subpath(const char *data, const char *subpath, const char *path, struct err *e)
{
	auto_close int root = open(data, O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int fd = root < 0 ? -errno : path_open(root, subpath, O_PATH, PATH_BENEATH);
	auto_close int copy = -1, target = -1;
	struct stat st;
	int rc;

	if (fd < 0 || fstat(fd, &st) < 0)
		return err_set(e, -ENOENT,
			       "cannot open the subpath %.255s of the volume at %.255s: %s",
			       subpath, data,
			       fd == -EXDEV ? "it leads outside the volume"
					    : strerror(fd < 0 ? -fd : errno));
	target = make_target(path, S_ISDIR(st.st_mode), e);
	if (target < 0)
		return target;
	copy = mount_clone_fd(fd, true);
	rc = copy < 0 ? copy : mount_attach(copy, target);
	if (rc == 0 && mount(NULL, path, NULL, MS_PRIVATE | MS_REC, NULL) < 0)
		rc = -errno;
	return rc < 0 ? err_code(e, rc, "cannot mount the subpath %.255s", subpath) : 0;
}

int container_volumes_mount(const struct container *c, const char *dir, struct err *e)
{
	auto_free char *folder = xasprintf("%s/" RUN_DIR_VOLUMES, dir);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++) {
		const struct container_mount *m = &c->mounts.v[i];
		const char *subpath = container_mount_subpath(c, m);
		auto_free char *path = run_dir_volume(dir, i), *volume = NULL;

		if (strcmp(m->type, "volume") != 0)
			continue;
		volume = volume_dir(m);
		rc = volume_mount(volume, e);
		if (rc == 0 && subpath)
			rc = dir_make(folder, 0700, e);
		if (rc == 0 && subpath)
			rc = mount_subpath(m->source, subpath, path, e);
	}
	return rc;
}

int run_dir_volumes_unmount(const char *dir, size_t n, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		auto_free char *path = run_dir_volume(dir, i);

		while (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
			;
		if (errno != EINVAL && errno != ENOENT)
			rc = err_sys(e, "cannot unmount %s", path);
	}
	return rc;
}

void container_volumes_tell(struct container_live *l, bool mounted)
{
	if (l->mounted == mounted)
		return;
	l->mounted = mounted;
	LIST_EACH (m, &l->c->mounts) {
		struct strmap more = {0};

		if (strcmp(m->type, "volume") != 0)
			continue;
		strmap_set(&more, "container", l->c->id);
		if (mounted) {
			strmap_set(&more, "destination", m->destination);
			strmap_set(&more, "propagation", m->propagation);
			strmap_set(&more, "read/write", m->rw ? "true" : "false");
		}
		volume_event_emit(l->engine, m->name, mounted ? "mount" : "unmount", &more);
		strmap_done(&more);
	}
}

/* ---- Unmounting ---- */

struct release {
	struct job job;
	struct engine *engine;
	char *name, *dir;
	uint64_t starts;
	bool overtaken;
};

static void release_start(struct release *r);

static bool is_used(struct engine *e, const char *name)
{
	CONTAINERS_EACH (entry, e) {
		if (!entry->c->live->dirty)
			continue;
		LIST_EACH (m, &entry->c->mounts)
			if (m->name && strcmp(m->name, name) == 0)
				return true;
	}
	return false;
}

/* A start that began since may need the mount. One that begins later mounts it again. */
static bool volumes_is_overtaken(void *arg)
{
	const struct release *r = arg;

	return atomic_load(&r->engine->containers->starts) != r->starts;
}

static void volumes_release_run(struct job *j)
{
	struct release *r = container_of(j, struct release, job);

	if (volume_has_options(r->dir))
		j->status = volume_unmount_unless(r->dir, volumes_is_overtaken, r, &j->err);
	r->overtaken = j->status == 1;
}

static void volumes_release_done(struct job *j)
{
	struct release *r = container_of(j, struct release, job);
	struct engine *e = r->engine;

	if (j->status < 0)
		log_warn("volume %s: %s", r->name, err_text(&j->err));
	if (r->overtaken && !e->closing && !is_used(e, r->name)) {
		release_start(r);
		return;
	}
	free(r->name);
	free(r->dir);
	free(r);
	engine_release(e);
}

static void release_start(struct release *r)
{
	r->job = (struct job){.run = volumes_release_run, .done = volumes_release_done};
	r->starts = atomic_load(&r->engine->containers->starts);
	job_start(r->engine->config.loop, &r->job);
}

void container_volumes_release(struct container_live *l)
{
	LIST_EACH (m, &l->c->mounts) {
		struct release *r;

		if (strcmp(m->type, "volume") != 0 || is_used(l->engine, m->name))
			continue;
		r = xcalloc(1, sizeof *r);
		r->engine = l->engine;
		r->name = xstrdup(m->name);
		r->dir = volume_dir(m);
		engine_hold(l->engine);
		release_start(r);
	}
}
