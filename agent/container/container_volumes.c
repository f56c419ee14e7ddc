/*
 * A container's volumes and bind mounts.
 *
 * Volumes are created with the container and mounted when it starts. A container uses its volumes
 * while it has a runtime directory (live->dirty). A local volume is unmounted when no container
 * uses it. A plugin gets a Mount and an Unmount for each use, and counts them itself.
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
#include "agent/volume/volume_plugin.h"
#include "agent/volume/volumes.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"
#include "model/value/volume_driver.h"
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

static bool mount_is_local_volume(const struct container_mount *m)
{
	return strcmp(m->type, "volume") == 0 && !volume_driver_is_plugin(m->driver);
}

enum job_run_mode container_volumes_job_mode(const struct engine *e, const struct container *c)
{
	const struct host_config *h = &c->host;

	LIST_EACH (m, &c->mounts)
		if (volume_driver_is_plugin(m->driver))
			return JOB_THREAD;
	if (c->image_id) /* it has been created, so its drivers are known */
		return JOB_POOL;
	LIST_EACH (m, &h->mounts)
		if (m->volume && m->volume->driver &&
		    volume_driver_is_plugin(m->volume->driver->name))
			return JOB_THREAD;
	if (h->binds.n || h->mounts.n || h->volumes_from.n || h->volume_driver)
		return volume_job_mode(e, h->volume_driver);
	return JOB_POOL;
}

/* ---- Creating ---- */

/* As in Docker, HostConfig.VolumeDriver applies to -v and the image's volumes, not to --mount. */
static char *driver_asked(const struct container *c, const struct container_mount *m)
{
	const struct mount *asked = container_mount_asked(c, m);

	if (asked)
		return asked->volume && asked->volume->driver ? asked->volume->driver->name : NULL;
	if ((size_t)(m - c->mounts.v) < c->host.binds.n || container_mount_is_anonymous(c, m))
		return c->host.volume_driver;
	return m->driver; /* it comes from another container */
}

static int make_volume(const struct engine *engine, const struct container *c,
		       struct container_mount *m, struct strs *ret_made, struct err *e)
{
	const struct mount *asked = container_mount_asked(c, m);
	struct volume v = {.name = m->name,
			   .driver = driver_asked(c, m),
			   .created_ns = clock_wall_ns(),
			   .named = !container_mount_is_anonymous(c, m)};
	auto_free char *plugin = NULL;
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
	rc = asked && asked->owner ? volume_ensure_owned(engine, &v, asked->owner, &plugin, e)
				   : volume_ensure(engine, &v, &plugin, e);
	strmap_done(&v.labels);
	if (rc == -ENOENT) /* clients take 404 to mean that the image is missing */
		return e->code = -EINVAL;
	if (rc > 0)
		strs_add(ret_made, m->name);
	if (plugin) {
		str_set(&m->driver, plugin);
		str_set(&m->source, ""); /* unknown until it is mounted */
	}
	return MIN_OF(rc, 0);
}

/*
 * -v (`older`) creates a missing directory. --mount requires it to exist unless told to create it.
 */
static int make_bind_source(const struct container *c, const struct container_mount *m, bool older,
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

int container_volumes_make(const struct engine *e, struct container *c, struct strs *ret_made,
			   struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++) {
		struct container_mount *m = &c->mounts.v[i];

		if (strcmp(m->type, "volume") == 0)
			rc = make_volume(e, c, m, ret_made, err);
		else if (strcmp(m->type, "bind") == 0)
			rc = make_bind_source(c, m, i < c->host.binds.n, err);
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

static bool allows_copy(const struct container *c, const struct container_mount *m)
{
	const struct mount *asked = container_mount_asked(c, m);

	return strcmp(m->type, "volume") == 0 && !container_mount_subpath(c, m) &&
	       !(asked && asked->volume && asked->volume->no_copy) &&
	       !(m->mode && strstr(m->mode, "nocopy"));
}

static bool wants_copy(const struct container *c, const struct container_mount *m)
{
	auto_free char *dir = NULL;

	if (!allows_copy(c, m) || !mount_is_local_volume(m))
		return false;
	dir = volume_dir(m);
	return volumes_is_empty(m->source) && !volume_has_device(dir);
}

/* Copies the image's directory `from` to the volume, which is at `path`. */
static int fill_one(int from, const char *path, const struct container *c,
		    const struct container_mount *m, struct err *e)
{
	auto_close int to = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC |
					       (mount_is_local_volume(m) ? O_NOFOLLOW : 0));
	int rc = to < 0 ? err_sys(e, "cannot open %s", path) : rootfs_copy_up(from, to, true, e);

	/* Only empty volumes are filled, so files that power loss truncates would stay that way. */
	if (rc == 0 && (container_is_durable(c) || !container_mount_is_anonymous(c, m)) &&
	    !volumes_is_empty(path) && syncfs(to) < 0)
		rc = err_sys(e, "cannot sync %s", path);
	return rc < 0 ? err_wrap(e, "cannot populate volume %s from %s in the image", m->name,
				 m->destination)
		      : 0;
}

static int fill_from_plugin(struct volume_plugins *p, int from, const struct container *c,
			    const struct container_mount *m, struct err *e)
{
	auto_free char *path = NULL;
	int rc = plugin_journal_mount(p->journal, p->client, m->driver, m->name, c->id, &path, e);
	auto_close int lock = rc < 0 ? -1 : plugin_volume_lock(p, m->name, e);

	if (lock < 0)
		rc = err_wrap(e, "error while mounting volume '%s'", m->name);
	else if (volumes_is_empty(path))
		rc = fill_one(from, path, c, m, e);
	fd_close_at(&lock);
	plugin_journal_release(p->journal, p->client, c->id);
	return rc == -ENOENT ? (e->code = -EAGAIN) : rc;
}

struct filling {
	const struct container *c;
	int *from; /* for each mount, the image's directory that is left to copy, or -1 */
};

/*
 * Fills the local volumes. For those of plugins it only opens the image's directories, because this
 * thread's mount namespace may not receive what a plugin mounts.
 */
static int fill_all(int root, void *arg, struct err *e)
{
	const struct filling *f = arg;
	int rc = 0;

	pthread_mutex_lock(&fill_lock);
	for (size_t i = 0; rc == 0 && i < f->c->mounts.n; i++) {
		const struct container_mount *m = &f->c->mounts.v[i];
		auto_close int from = -1;

		if (allows_copy(f->c, m))
			from = path_open(root, m->destination, O_RDONLY | O_DIRECTORY, 0);
		if (from >= 0 && volume_driver_is_plugin(m->driver))
			f->from[i] = TAKE_FD(from);
		else if (from >= 0 && wants_copy(f->c, m))
			rc = fill_one(from, m->source, f->c, m, e);
	}
	pthread_mutex_unlock(&fill_lock);
	return rc;
}

int container_volumes_fill(const struct engine *e, const struct container *c,
			   const struct snapshot *s, struct err *err)
{
	auto_free char *dir = xasprintf("%s/volumes", e->config.data_root);
	struct filling f = {.c = c};
	struct shim_config shim;
	bool any = false;
	int rc;

	LIST_EACH (m, &c->mounts)
		any = any ||
		      (volume_driver_is_plugin(m->driver) ? allows_copy(c, m) : wants_copy(c, m));
	if (!any)
		return 0;
	f.from = xcalloc(c->mounts.n, sizeof *f.from);
	for (size_t i = 0; i < c->mounts.n; i++)
		f.from[i] = -1;
	shim_config_init(&shim);
	STRS_EACH (lower, &s->lowers)
		spec_strs_add(&shim.overlay.lower, lower);
	shim.overlay.upper = xstrdup(s->upper);
	shim.overlay.work = xstrdup(s->work);
	shim.overlay.options = xstrdup("redirect_dir=off");
	rc = mount_overlay_apart(&shim.overlay, dir, fill_all, &f, err);
	shim_config_done(&shim);
	for (size_t i = 0; i < c->mounts.n; i++) {
		if (rc == 0 && f.from[i] >= 0)
			rc = fill_from_plugin(e->plugins, f.from[i], c, &c->mounts.v[i], err);
		fd_close_at(&f.from[i]);
	}
	free(f.from);
	return rc;
}

/* ---- Mounting ---- */

/* Creates a file or directory as a mount point. Returns an O_PATH descriptor or -errno. */
static int make_target(const char *path, bool is_dir, struct err *e)
{
	int fd;

	if (is_dir && mkdir(path, 0700) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create %s", path);
	if (!is_dir) {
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

int container_volumes_acquire(const struct engine *e, struct container *copy, const char *holder,
			      struct err *err)
{
	struct volume_plugins *p = e->plugins;

	LIST_EACH (m, &copy->mounts) {
		auto_free char *path = mount_is_local_volume(m) ? volume_dir(m) : NULL;
		int rc = path ? volume_mount(path, err) : 0;

		if (rc < 0)
			return rc;
		if (!volume_driver_is_plugin(m->driver))
			continue;
		rc = plugin_journal_mount(p->journal, p->client, m->driver, m->name, holder, &path,
					  err);
		if (rc == -ENOENT) /* a restart policy waits for the plugin, as after a reboot */
			err->code = -EAGAIN;
		if (rc < 0)
			return err_wrap(err, "error while mounting volume '%s'", m->name);
		str_set(&m->source, path);
	}
	return 0;
}

void container_volumes_note(struct container *c, const struct container *copy)
{
	for (size_t i = 0; i < c->mounts.n; i++)
		if (volume_driver_is_plugin(c->mounts.v[i].driver))
			str_set(&c->mounts.v[i].source, copy->mounts.v[i].source);
}

int container_volumes_mount(const struct container *c, const char *dir, struct err *e)
{
	auto_free char *parent = xasprintf("%s/" RUN_DIR_VOLUMES, dir);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++) {
		const struct container_mount *m = &c->mounts.v[i];
		const char *subpath = container_mount_subpath(c, m);
		auto_free char *path = run_dir_volume(dir, i);

		if (!subpath || strcmp(m->type, "volume") != 0)
			continue;
		rc = dir_make(parent, 0700, e);
		if (rc == 0)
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
		volume_event_emit(l->engine, m->name, m->driver, mounted ? "mount" : "unmount",
				  &more);
		strmap_done(&more);
	}
}

/* ---- Unmounting ---- */

struct release {
	struct job job;
	struct engine *engine;
	char *name, *dir;
	uint64_t starts;
	bool unused; /* no container used the volume when the job began */
	bool again;  /* it may have to be unmounted, once its users are checked */
};

static void release_start(struct release *r);

static bool is_used(struct engine *e, const char *name)
{
	MULTIMAP_EACH (user, &e->by_volume, name) {
		const struct container *c = user->object;

		if (c->live->dirty)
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

/* The first run only looks for a device, because most volumes have none but may have many users. */
static void volumes_release_run(struct job *j)
{
	struct release *r = container_of(j, struct release, job);

	r->again = volume_has_device(r->dir);
	if (!r->again || !r->unused)
		return;
	j->status = volume_unmount_unless(r->dir, volumes_is_overtaken, r, &j->err);
	r->again = j->status == 1;
}

static void volumes_release_done(struct job *j)
{
	struct release *r = container_of(j, struct release, job);
	struct engine *e = r->engine;

	if (j->status < 0)
		log_warn("volume %s: %s", r->name, err_text(&j->err));
	if (r->again && !(e->closing && r->unused) && !is_used(e, r->name)) {
		r->unused = true;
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

struct plugin_release {
	struct job job;
	struct engine *engine;
	char *holder;
	void (*done)(void *arg);
	void *arg;
};

static void plugin_release_run(struct job *j)
{
	const struct plugin_release *r = container_of(j, struct plugin_release, job);

	plugin_journal_release(r->engine->plugins->journal, r->engine->plugins->client, r->holder);
}

static void plugin_release_done(struct job *j)
{
	auto_free struct plugin_release *r = container_of(j, struct plugin_release, job);

	if (j->status < 0)
		log_warn("cannot unmount the volumes of %s: %s", r->holder, err_text(&j->err));
	if (r->done)
		r->done(r->arg);
	free(r->holder);
	engine_release(r->engine);
}

void container_volumes_release(struct engine *e, const struct container *c, const char *holder,
			       void (*done)(void *arg), void *arg)
{
	struct plugin_release *p;

	LIST_EACH (m, &c->mounts) {
		struct release *r;

		if (!mount_is_local_volume(m))
			continue;
		r = xcalloc(1, sizeof *r);
		r->engine = e;
		r->name = xstrdup(m->name);
		r->dir = volume_dir(m);
		engine_hold(e);
		release_start(r);
	}
	if (!plugin_journal_has_holder(e->plugins->journal, holder)) {
		if (done)
			done(arg);
		return;
	}
	p = xcalloc(1, sizeof *p);
	*p = (struct plugin_release){
		.job = {.mode = JOB_THREAD, .run = plugin_release_run, .done = plugin_release_done},
		.engine = e,
		.holder = xstrdup(holder),
		.done = done,
		.arg = arg};
	engine_hold(e);
	job_start(e->config.loop, &p->job);
}

/* ---- Removing ---- */

int container_volumes_remove(const struct engine *e, const char *id, const struct strs *names,
			     struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < names->n; i++) {
		auto_free char *dir = xasprintf("%s/volumes/%s", e->config.data_root, names->v[i]);

		rc = dir_remove(AT_FDCWD, dir, err);
		if (rc == 0)
			rc = plugin_volume_discard(e->plugins, names->v[i], id, err);
	}
	plugin_journal_release(e->plugins->journal, e->plugins->client, id);
	return rc;
}
