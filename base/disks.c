/*
 * Telling whether the disk of a path is mounted. See disks.h.
 */
#include "base/disks.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <mntent.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/limits/daemon.h"
#include "base/limits/disks.h"
#include "base/mem.h"
#include "base/str.h"

#define FSTAB "/etc/fstab"
#define LATE_UNITS "/run/systemd/generator.late/"
#define LINKS_MAX 40 /* symbolic links in one lookup, as in Linux */

static const char marker_text[] =
	"Shoal's data is on a disk that belongs at this directory, and that is not mounted.\n"
	"If you have moved the data off that disk on purpose, delete this file.\n";

/* ---- Checking a path ---- */

bool fstab_has(const char *fstab, const char *path)
{
	auto_free char *line = xasprintf("\n%s\n", path);

	return strstr(fstab, line) != NULL;
}

/* A mount point that has failed to mount. The entries are never freed. */
struct pause {
	char *dir;
	uint64_t until_ms;
	UT_hash_handle hh;
};
static struct pause *pauses;
static pthread_mutex_t pauses_lock = PTHREAD_MUTEX_INITIALIZER;

static bool automount_is_paused(const char *dir)
{
	struct pause *p;
	bool paused;

	pthread_mutex_lock(&pauses_lock);
	HASH_FIND_STR(pauses, dir, p);
	paused = p && clock_mono_ms() < p->until_ms;
	pthread_mutex_unlock(&pauses_lock);
	return paused;
}

static void automount_pause(const char *dir)
{
	struct pause *p;

	pthread_mutex_lock(&pauses_lock);
	HASH_FIND_STR(pauses, dir, p);
	if (!p) {
		p = xcalloc(1, sizeof *p);
		p->dir = xstrdup(dir);
		HASH_ADD_KEYPTR(hh, pauses, p->dir, strlen(p->dir), p);
	}
	p->until_ms = clock_mono_ms() + LIMIT_AUTOMOUNT_PAUSE_MS;
	pthread_mutex_unlock(&pauses_lock);
}

/*
 * Returns whether `dir` is a mount point. An automount point counts once it has been mounted, and
 * any error means that it has not: systemd responds with ENODEV after a failed mount, and with
 * EHOSTDOWN when it removes the automount.
 */
static bool is_mounted(const char *dir)
{
	struct statfs fs;
	struct statx st;
	int error;

	if (automount_is_paused(dir))
		return false;
	/* Unlike stat(), statfs() triggers an automount. */
	error = statfs(dir, &fs) < 0 ? errno : 0;
	if (error == ENOENT || error == ENOTDIR)
		return false;
	if (error || fs.f_type == AUTOFS_SUPER_MAGIC) {
		automount_pause(dir);
		return false;
	}
	return statx(AT_FDCWD, dir, AT_STATX_DONT_SYNC, 0, &st) == 0 &&
	       st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
}

/* The text is the same for every attempt, so that a waiting task's status does not change. */
static int mount_point_check(const char *fstab, const char *dir, struct err *e)
{
	auto_free char *marker = xasprintf("%s/" DISK_MARKER, dir);
	bool listed = fstab_has(fstab, dir);
	struct stat st;

	if ((!listed && (lstat(marker, &st) < 0 || !S_ISREG(st.st_mode))) || is_mounted(dir))
		return 0;
	if (listed)
		return err_set(e, -EAGAIN,
			       "the disk at %.200s is not mounted; mount it, or remove its line "
			       "from " FSTAB " if it is no longer used",
			       dir);
	return err_set(e, -EAGAIN,
		       "the disk at %.150s is not mounted; mount it, or delete %.170s if you have "
		       "moved its data on purpose",
		       dir, marker);
}

/*
 * Examines one component of a walk. Returns the length of its target if it is a symbolic link, 0 if
 * it is not, or -errno to end the walk.
 */
typedef ssize_t (*walk_step)(const char *points, const char *path, char target[PATH_MAX],
			     struct err *e);

static ssize_t step_check(const char *fstab, const char *path, char target[PATH_MAX], struct err *e)
{
	ssize_t n;

	if (mount_point_check(fstab, path, e) < 0)
		return -EAGAIN;
	n = readlink(path, target, PATH_MAX);
	return MAX_OF(n, 0);
}

/* Resolves `path` from the directory `*at`, which is empty for "/", and advances that. */
static int path_walk(walk_step step, const char *points, char **at, const char *path, struct err *e)
{
	auto_free char *left = xstrdup(path); /* holds `rest` */
	char *rest = left, target[PATH_MAX];
	const char *name;
	unsigned links = 0;

	while (links <= LINKS_MAX && (name = strsep(&rest, "/"))) {
		auto_free char *next = xasprintf("%s/%s", *at, name);
		char *expanded;
		ssize_t n;

		if (strcmp(name, "..") == 0 && **at)
			*strrchr(*at, '/') = '\0';
		if (!*name || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
			continue;
		n = step(points, next, target, e);
		if (n < 0)
			return (int)n;
		if (n == 0) {
			str_set(at, next);
			continue;
		}
		if (target[0] == '/')
			**at = '\0';
		expanded = xasprintf("%.*s/%s", (int)n, target, str_or_empty(rest));
		free(left);
		rest = left = expanded;
		links++;
	}
	return 0;
}

int disk_check_below(const char *fstab, const char *dir, const char *const *paths, size_t n,
		     struct err *e)
{
	auto_free char *resolved = xstrdup("");
	int rc = path_walk(step_check, fstab, &resolved, dir, e);

	for (size_t i = 0; rc == 0 && i < n; i++) {
		auto_free char *at = xstrdup(resolved);

		rc = path_walk(step_check, fstab, &at, paths[i], e);
	}
	return rc;
}

int disk_check(const char *fstab, const char *path, struct err *e)
{
	return disk_check_below(fstab, path, NULL, 0, e);
}

/* ---- Reading /etc/fstab ---- */

/* Returns whether an access below the entry's mount point may wait, or trigger an automount. */
static bool entry_may_block(const struct mntent *m)
{
	return strchr(m->mnt_fsname, ':') || str_has_prefix(m->mnt_fsname, "//") ||
	       str_has_prefix(m->mnt_type, "fuse") || hasmntopt(m, "_netdev") ||
	       hasmntopt(m, "x-systemd.automount");
}

/*
 * Reads a link without touching what is mounted at `path`, and without looking below the `blocking`
 * mount points. At boot, systemd sees no links there either.
 */
static ssize_t step_resolve(const char *blocking, const char *path, char target[PATH_MAX],
			    struct err *e)
{
	const struct open_how how = {.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC,
				     .resolve = RESOLVE_NO_XDEV};
	const char *name = strrchr(path, '/') + 1;
	auto_free char *above = xstrndup(path, (size_t)(name - path));
	auto_close int parent = -1, fd = -1;
	ssize_t n;

	for (const char *slash = path; (slash = strchr(slash + 1, '/'));) {
		auto_free char *dir = xstrndup(path, (size_t)(slash - path));

		if (fstab_has(blocking, dir))
			return 0;
	}
	parent = open(above, O_PATH | O_DIRECTORY | O_CLOEXEC);
	fd = parent < 0 ? -1 : (int)syscall(SYS_openat2, parent, name, &how, sizeof how);
	n = fd < 0 ? 0 : readlinkat(fd, "", target, PATH_MAX);
	return MAX_OF(n, 0);
}

/* Appends the mount points of the entries that may block, or of the others. */
static void entries_add(FILE *f, bool may_block, struct buf *points)
{
	auto_free char *blocking = xstrdup(buf_text(points));
	char line[2 * PATH_MAX];
	struct mntent m;

	rewind(f);
	while (getmntent_r(f, &m, line, sizeof line)) {
		auto_free char *resolved = xstrdup("");

		if (m.mnt_dir[0] != '/' || strcmp(m.mnt_type, "ignore") == 0 ||
		    entry_may_block(&m) != may_block)
			continue;
		(void)path_walk(step_resolve, may_block ? buf_text(points) : blocking, &resolved,
				m.mnt_dir, NULL);
		(void)buf_addf(points, "%s\n", resolved);
	}
}

/*
 * The result has each mount point between two newlines. Its symbolic links are resolved, as by
 * systemd-fstab-generator(8) and mount(8).
 */
char *fstab_read(void)
{
	auto_buf points = BUF_INIT(LIMIT_FILE_SMALL);
	FILE *f = setmntent(FSTAB, "re");

	(void)buf_adds(&points, "\n");
	if (f) {
		entries_add(f, true, &points);
		entries_add(f, false, &points);
		(void)endmntent(f);
	}
	return xstrdup(buf_text(&points));
}

/* ---- Markers ---- */

static bool dir_is_empty(int dir)
{
	int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *d = fd < 0 ? NULL : fdopendir(fd);
	unsigned n = 0;

	if (!d) {
		fd_close_at(&fd);
		return false;
	}
	while (n < 3 && readdir(d))
		n++;
	(void)closedir(d);
	return n < 3; /* "." and ".." */
}

/*
 * Opens the directory that the mount at `path` covers, through a copy of its parent's mount that
 * has no submounts. Returns a descriptor, or -1.
 */
static int covered_open(const char *path)
{
	const char *name = strrchr(path, '/') + 1;
	auto_free char *parent = xstrndup(path, (size_t)(name - path));
	auto_close int tree = open_tree(AT_FDCWD, parent, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);

	return tree < 0 ? -1 : openat(tree, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/*
 * Returns whether systemd-gpt-auto-generator has mounted `path`, as it can with /var and /srv. It
 * would skip a directory that has a file at the next boot. No service starts before such a mount.
 */
static bool is_discovered(const char *path)
{
	auto_free char *unit = xasprintf(LATE_UNITS "%s.mount", path + 1);

	for (char *slash = unit + strlen(LATE_UNITS); (slash = strchr(slash, '/'));)
		*slash = '-';
	return access(unit, F_OK) == 0;
}

/*
 * Marks `path` if it is a mount point. A directory that is not the daemon's `own` must be empty,
 * because it may otherwise be in use in another mount namespace.
 */
static void mount_point_mark(const char *path, bool own)
{
	auto_close int covered = -1, fd = -1;
	struct statx top, under;
	struct statfs fs;

	if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &top) < 0 ||
	    !(top.stx_attributes & STATX_ATTR_MOUNT_ROOT) || is_discovered(path))
		return;
	/* Nothing in memory survives a reboot, and FUSE programs may refuse a directory with a
	 * file. */
	if (statfs(path, &fs) < 0 || fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC ||
	    fs.f_type == FUSE_SUPER_MAGIC)
		return;
	covered = covered_open(path);
	if (covered < 0 || statx(covered, "", AT_EMPTY_PATH, STATX_INO, &under) < 0)
		return;
	/* A directory that is mounted on itself hides nothing. */
	if ((top.stx_ino == under.stx_ino && top.stx_dev_major == under.stx_dev_major &&
	     top.stx_dev_minor == under.stx_dev_minor) ||
	    (!own && !dir_is_empty(covered)))
		return;
	fd = openat(covered, DISK_MARKER, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	if (fd < 0)
		return;
	(void)file_write_fd(fd, marker_text, sizeof marker_text - 1);
	(void)fsync(covered);
}

void disk_mark(const char *path)
{
	auto_free char *dir = realpath(path, NULL);

	for (bool own = true; dir && dir[0] && dir[1]; own = false) {
		mount_point_mark(dir, own);
		*strrchr(dir, '/') = '\0';
	}
}
