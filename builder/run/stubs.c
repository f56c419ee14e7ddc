/*
 * Mount points that stay out of a step's layer.
 *
 * A mount needs a file or directory to cover, called a stub if the image lacks it. The runtime
 * would create it in the upper directory, which becomes the layer. So the stubs are created
 * beforehand, in an extra lower directory on top of the image, and the upper one gets only what the
 * step changes.
 *
 * The extra directory is written through an overlay of its own. The kernel then resolves the
 * image's symlinks, and gives the stubs' parents their owners, modes and extended attributes.
 *
 * A missing working directory or volume is created in the same way, but is kept in the layer.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/fs/lookup.h"
#include "builder/run/run_impl.h"
#include "runtime/container/process/user.h"
#include "runtime/container/root/path.h"

struct stub {
	const char *path;
	mode_t mode; /* of a directory; 0 for a file */
};

struct stubs {
	LIST_OF(struct stub) missing;
	const char *cwd;     /* NULL unless it is missing */
	struct strs volumes; /* those that are missing */
	struct strs kept;    /* the directories that were created for these two */
	struct strs *paths;  /* see struct run_stubs */
	int image;           /* the root before the step */
	int root;            /* the overlay through which stubs are created */
	int upper;           /* its upper directory */
};

static void stubs_done(struct stubs *s)
{
	free(s->missing.v);
	strs_done(&s->volumes);
	strs_done(&s->kept);
	fd_close_at(&s->root);
	fd_close_at(&s->upper);
	fd_close_at(&s->image);
}

/* ---- Finding what is missing ---- */

static bool stub_is_missing(const struct stubs *s, const char *path)
{
	auto_close int fd = path_open(s->image, path, O_PATH, 0);

	return fd == -ENOENT;
}

static void stub_require(struct stubs *s, const char *path, mode_t mode)
{
	if (stub_is_missing(s, path))
		*LIST_ADD(&s->missing) = (struct stub){path, mode};
}

static bool stubs_is_covered(const struct run_mounts *m, const char *path)
{
	LIST_EACH (mount, &m->list) {
		size_t n = strlen(mount->target);

		if (strncmp(path, mount->target, n) == 0 && (!path[n] || path[n] == '/'))
			return true;
	}
	return false;
}

static void stubs_find(struct stubs *s, const struct run_mounts *m)
{
	const char *cwd = m->step->run->cwd;

	stub_require(s, "/proc", 0755);
	stub_require(s, "/sys", 0755);
	stub_require(s, "/dev", 0755);
	stub_require(s, "/etc/hosts", 0);
	stub_require(s, "/etc/resolv.conf", 0);
	if (m->job->request->classic) {
		stub_require(s, "/etc/hostname", 0);
		stub_require(s, "/.dockerenv", 0);
	}
	LIST_EACH (mount, &m->list) {
		/* A tmpfs gets the mode of the directory that it covers. */
		mode_t mode = mount->kind == BUILD_MOUNT_TMPFS ? 01777 : 0755;

		stub_require(s, mount->target, mount->is_dir ? mode : 0);
	}
	if (str_is_set(cwd) && stub_is_missing(s, cwd))
		s->cwd = cwd;
	STRS_EACH (volume, &m->step->run->volumes)
		if (stub_is_missing(s, volume) && !stubs_is_covered(m, volume))
			strs_add(&s->volumes, volume);
}

/* ---- Creating it ---- */

static int stubs_settle(struct stubs *s, const char *path, const struct user_info *owner);

static int stubs_settle_children(struct stubs *s, const char *path, const struct user_info *owner)
{
	int fd = path_open(s->upper, path, O_RDONLY | O_DIRECTORY, PATH_NO_LINKS);
	CLEANUP(strs_done) struct strs children = {0};
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;
	int rc = 0;

	if (!dir) {
		rc = fd < 0 ? fd : -errno;
		fd_close_at(&fd);
		return rc == -ENOTDIR ? 0 : rc;
	}
	while ((entry = dir_next(dir, &rc)))
		strs_add(&children, entry->d_name);
	closedir(dir);
	for (size_t i = 0; rc == 0 && i < children.n; i++) {
		auto_free char *child = xasprintf("%s/%s", path, children.v[i]);

		rc = stubs_settle(s, child, owner);
	}
	return rc;
}

/*
 * Walks what has been created or copied up, and gives the image's directories their times back.
 * With an `owner`, the new entries are directories to keep; otherwise, they are stubs.
 */
static int stubs_settle(struct stubs *s, const char *path, const struct user_info *owner)
{
	int rc = stubs_settle_children(s, path, owner);
	auto_close int before = path_open(s->image, path, O_PATH, PATH_NO_LINKS);
	auto_close int now = -1;
	struct stat st;

	if (rc < 0 || strs_has(&s->kept, path))
		return rc;
	if (before < 0)
		strs_add(owner ? &s->kept : s->paths, path);
	if (before < 0 && !owner)
		return 0;
	now = path_open(s->root, path, O_RDONLY | O_DIRECTORY, PATH_NO_LINKS);
	if (now < 0)
		return now;
	if (before < 0)
		return fchown(now, owner->uid, owner->gid) < 0 ? -errno : 0;
	if (fstat(before, &st) < 0 ||
	    futimens(now, (const struct timespec[]){st.st_atim, st.st_mtim}) < 0)
		return -errno;
	return 0;
}

/* As in BuildKit, the missing directories belong to the step's user. */
static int stubs_create_cwd(struct stubs *s, const char *user, struct err *e)
{
	auto_close int fd = path_make_dir(s->root, s->cwd, 0);
	struct user_info owner;
	int rc = fd < 0 ? fd : 0;

	/* If the user does not exist, the runtime reports that. */
	if (rc == 0 && user_resolve(s->image, str_or_empty(user), NULL, &owner, NULL) == 0) {
		rc = stubs_settle(s, "", &owner);
		user_info_done(&owner);
	}
	return rc < 0 ? err_code(e, rc, "cannot create the working directory %.200s", s->cwd) : 0;
}

static int stubs_create_volumes(struct stubs *s, struct err *e)
{
	int rc;

	STRS_EACH (volume, &s->volumes) {
		auto_close int fd = path_make_dir(s->root, volume, 0);

		if (fd < 0)
			return err_code(e, fd, "cannot create the directory of VOLUME %.200s",
					volume);
	}
	rc = s->volumes.n ? stubs_settle(s, "", &(struct user_info){0}) : 0;
	return rc < 0 ? err_code(e, rc, "cannot create the directories of VOLUME") : 0;
}

static int stubs_create(struct stubs *s, struct build_workspace *w, const char *user, struct err *e)
{
	int rc = workspace_mount(w, &s->root, e);

	if (rc < 0)
		return rc;
	s->upper = open(w->upper, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (s->upper < 0)
		return err_sys(e, "cannot open %s", w->upper);
	rc = stubs_create_volumes(s, e);
	if (rc == 0 && s->cwd)
		rc = stubs_create_cwd(s, user, e);
	if (rc < 0)
		return rc;
	LIST_EACH (stub, &s->missing) {
		auto_close int fd = stub->mode ? path_make_dir(s->root, stub->path, 0)
					       : path_make_file(s->root, stub->path, 0);

		if (fd < 0 || (stub->mode && fchmodat(fd, ".", stub->mode, 0) < 0))
			return err_code(e, fd < 0 ? fd : -errno,
					"cannot create the mount point %.200s", stub->path);
	}
	rc = stubs_settle(s, "", NULL);
	fd_close_at(&s->root);
	return rc < 0 ? err_code(e, rc, "cannot create the mount points") : 0;
}

/* These directories belong in the layer, so have the kernel copy them up from the stubs. */
static int stubs_keep(const struct build_workspace *w, const struct strs *lowers,
		      const struct strs *dirs, struct err *e)
{
	struct build_workspace with_stubs = *w;
	auto_close int root = -1;
	int rc;

	with_stubs.lowers = *lowers;
	rc = workspace_mount(&with_stubs, &root, e);
	for (size_t i = 0; rc == 0 && i < dirs->n; i++) {
		auto_close int fd = path_open(root, dirs->v[i], O_RDONLY | O_DIRECTORY, 0);

		if (fd < 0 || futimens(fd, NULL) < 0)
			rc = err_code(e, fd < 0 ? fd : -errno, "cannot create the directory %.200s",
				      dirs->v[i]);
	}
	return rc;
}

int run_stubs_create(const struct run_mounts *m, struct run_stubs *ret, struct err *e)
{
	const struct build_workspace *w = m->workspace;
	CLEANUP(stubs_done)
	struct stubs s = {.paths = &ret->paths, .image = -1, .root = -1, .upper = -1};
	int rc = cache_handle_mount(w->handle, &w->parent, &s.image, NULL, e);

	if (rc < 0)
		return rc;
	stubs_find(&s, m);
	if (s.missing.n || s.cwd || s.volumes.n) {
		rc = workspace_open(w->handle, &w->parent, &ret->workspace, e);
		if (rc == 0)
			rc = stubs_create(&s, &ret->workspace, m->step->run->user, e);
		if (rc < 0)
			return rc;
		strs_add(&ret->lowers, ret->workspace.upper);
	}
	STRS_EACH (lower, &w->lowers)
		strs_add(&ret->lowers, lower);
	if (s.cwd && !stubs_is_covered(m, s.cwd))
		strs_add(&s.volumes, s.cwd);
	return s.volumes.n ? stubs_keep(w, &ret->lowers, &s.volumes, e) : 0;
}

/* ---- After the step ---- */

/* A stub's parent is copied up if the step changes its owner, or uses it for a temporary file. */
void run_stubs_remove(const struct run_stubs *stubs, const char *upper)
{
	auto_close int root = open(upper, O_PATH | O_DIRECTORY | O_CLOEXEC);

	STRS_EACH (path, &stubs->paths) {
		const char *name = strrchr(path, '/') + 1;
		auto_free char *dir = xstrndup(path, (size_t)(name - path));
		auto_close int parent = path_open(root, dir, O_RDONLY | O_DIRECTORY, PATH_NO_LINKS);
		struct stat st;

		if (parent >= 0 && fstat(parent, &st) == 0 &&
		    unlinkat(parent, name, AT_REMOVEDIR) == 0)
			(void)futimens(parent, (const struct timespec[]){st.st_atim, st.st_mtim});
	}
}

void run_stubs_done(struct run_stubs *stubs)
{
	workspace_close(&stubs->workspace);
	strs_done(&stubs->paths);
	strs_done(&stubs->lowers);
}
