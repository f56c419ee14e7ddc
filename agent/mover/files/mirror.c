/*
 * Updating a version from the volumes. See mirror.h.
 */
#include "agent/mover/files/mirror.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include "agent/mover/files/copy.h"
#include "agent/mover/files/extents.h"
#include "agent/mover/files/host_sources.h"
#include "agent/volume/volume_archive.h"
#include "agent/volume/volume_local.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/fs/create.h"
#include "base/limits/daemon.h"
#include "base/limits/snapshot.h"
#include "base/str.h"
#include "base/text/utf8.h"

#define FILE_WORK (64u << 10) /* creating a file or cloning an extent is like copying this much */

/* A directory that the pass is in. */
struct mirror_level {
	int from, to; /* `from` is borrowed */
	bool touched; /* its entries have changed, and with them its time */
	struct mirror_level *up;
};

/* The first name of a file whose other names have yet to be seen. */
struct first_link {
	uint64_t key[2]; /* device and inode */
	nlink_t left;
	UT_hash_handle hh;
	char path[];
};

struct mirroring {
	struct mirror *m;
	uint64_t thaw_ms, spare;
	int root;
	bool xfs;
	dev_t device; /* of the version */
	struct mirror_level *level;
	const struct scanned_file *file; /* the one that is being copied */
	struct first_link *links;
	size_t link_bytes;
	struct xattrs xattrs;
};

static struct create_target target_of(const struct mirroring *x, const struct scanned_file *f)
{
	static const struct create_rules rules = {.private_dir = true, .exact_xattrs = true};

	return (struct create_target){&rules, x->level->to, x->level->up ? f->name : "_data",
				      f->path};
}

static bool file_is_deferred(const struct mirroring *x, const struct scanned_file *f)
{
	return f->changed && !f->settled && clock_mono_ms() >= x->thaw_ms;
}

/* `fd` is the copy if it is open, and otherwise -1. */
static int meta_copy(struct mirroring *x, const struct scanned_file *f, int fd, struct err *e)
{
	auto_free char *path =
		fd < 0 ? xasprintf("/proc/self/fd/%d/%s", x->level->from, f->name) : NULL;
	int rc = xattrs_read(&x->xattrs, f->fd, path, volume_archive_has_xattr);
	const struct create_target t = target_of(x, f);
	struct file_meta meta = file_meta_of(&f->st);

	if (rc < 0 && (rc != -ENOENT || x->thaw_ms))
		return err_code(e, rc, "cannot read the extended attributes of %.300s", f->path);
	meta.xattrs = x->xattrs.v;
	meta.n_xattrs = x->xattrs.n;
	return create_set_meta(&t, fd, &meta, META_ALL, e);
}

/* Removes the extended attributes of a copy that is updated in place. Returns 0 or -errno. */
static int xattrs_clear(struct mirroring *x, int fd)
{
	int rc = xattrs_read(&x->xattrs, fd, NULL, volume_archive_has_xattr);

	for (size_t i = 0; rc == 0 && i < x->xattrs.n; i++)
		rc = fremovexattr(fd, x->xattrs.v[i].name) < 0 && errno != ENODATA ? -errno : 0;
	return rc;
}

/* ---- Files ---- */

static int slice_check(void *arg, int out, size_t n)
{
	const struct mirroring *x = arg;

	if (file_is_deferred(x, x->file))
		return -ETIMEDOUT;
	return cancel_check(x->m->cancel, NULL) < 0 ? -ECANCELED
						    : file_check_space(out, n + x->spare);
}

static int content_mirror(struct mirroring *x, const struct scanned_file *f, int out)
{
	const struct content_copy c = {
		.in = f->fd, .out = out, .share = true, .check = slice_check, .arg = x};
	int rc;

	if (f->st.st_size && !x->m->lacks_reflinks) {
		if (ioctl(out, FICLONE, f->fd) == 0)
			return 0;
		x->m->lacks_reflinks = errno == EOPNOTSUPP;
		if (ftruncate(out, 0) < 0) /* a clone can fail halfway */
			return -errno;
	}
	x->file = f;
	rc = content_copy_file(&c, &f->st);
	x->m->work_deferred += rc == -ETIMEDOUT;
	/* A file that has shrunk has a new ctime, so the next pass copies it again. */
	return rc == -ETIMEDOUT || (rc == -ENODATA && !x->thaw_ms) ? 0 : rc;
}

static int file_mirror(struct mirroring *x, const struct scanned_file *f, struct err *e)
{
	const struct create_target t = target_of(x, f);
	struct file_meta meta = file_meta_of(&f->st);
	auto_free char *link = S_ISLNK(meta.mode) ? xcalloc(1, PATH_MAX) : NULL;
	auto_close int out = -1;
	int rc;

	if (link && readlinkat(f->fd, "", link, PATH_MAX - 1) < 0)
		return err_sys(e, "cannot read the link %.300s", f->path);
	if (link && x->m->utf8_links && !utf8_is_valid(link, strlen(link)))
		return err_set(e, -EILSEQ,
			       "this node's restic cannot save the link %.300s, whose target is "
			       "not UTF-8; "
			       "install restic 0.17 or later, or change the link",
			       f->path);
	meta.link = link;
	rc = create_entry(&t, &meta, CREATE_REPLACE_TREE, NULL, e);
	if (rc < 0)
		return rc;
	if (S_ISREG(meta.mode)) {
		out = rc;
		rc = content_mirror(x, f, out);
	}
	return rc < 0 ? err_code(e, rc, "cannot copy %.300s", f->path) : meta_copy(x, f, out, e);
}

/*
 * Updates the clone of a large file on XFS in place, even if the file is not settled. Returns
 * whether it has done so. Otherwise the copy must be replaced.
 */
static bool clone_update(struct mirroring *x, const struct scanned_file *f)
{
	const struct create_target t = target_of(x, f);
	const struct file_meta meta = file_meta_of(&f->st);
	struct err ignored = ERR_INIT;
	auto_close int out = -1;
	uint64_t extents = 0;
	struct stat old;
	int rc;

	if (!x->xfs || f->st.st_dev != x->device || x->m->lacks_reflinks ||
	    !S_ISREG(f->st.st_mode) || f->st.st_nlink != 1 || f->st.st_size < LIMIT_CLONE_FILE_MIN)
		return false;
	if (fstatat(t.dir, t.name, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode) &&
	    old.st_nlink == 1)
		out = openat(t.dir, t.name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
	else
		out = create_entry(&t, &meta, CREATE_REPLACE_TREE, NULL, &ignored);
	if (out < 0)
		return false;
	rc = extents_clone(f->fd, out, (uint64_t)f->st.st_size, x->m->cancel, &extents);
	x->m->lacks_reflinks = rc == -EOPNOTSUPP;
	if (rc < 0 || xattrs_clear(x, out) < 0 || meta_copy(x, f, out, &ignored) < 0)
		return false;
	x->m->bytes += (uint64_t)f->st.st_size;
	x->m->work_done += (1 + extents) * FILE_WORK;
	x->m->work_deferred += x->thaw_ms && file_is_deferred(x, f);
	return true;
}

static void first_link_free(struct mirroring *x, struct first_link *l)
{
	x->link_bytes -= sizeof *l + strlen(l->path);
	HASH_DEL(x->links, l);
	free(l);
}

/* Returns 1 if the file has had another name in this pass, to which it is now linked, or 0. */
static int link_mirror(struct mirroring *x, const struct scanned_file *f, struct err *e)
{
	const uint64_t key[] = {f->st.st_dev, f->st.st_ino};
	const struct create_target t = target_of(x, f);
	struct stat first, own;
	struct first_link *l;
	int rc = 0;

	/* NOLINTNEXTLINE(clang-analyzer-core.*): numbers are hashed byte by byte */
	HASH_FIND(hh, x->links, key, sizeof key, l);
	if (!l) {
		x->link_bytes += sizeof *l + strlen(f->path);
		if (x->link_bytes > LIMIT_MIRROR_LINKS)
			return err_set(e, -E2BIG, "the volumes have too many hard links");
		l = xcalloc(1, sizeof *l + strlen(f->path) + 1);
		memcpy(l->key, key, sizeof key);
		memcpy(l->path, f->path, strlen(f->path));
		l->left = f->st.st_nlink - 1;
		HASH_ADD(hh, x->links, key, sizeof key, l);
		return 0;
	}
	/* Only this pass writes to the version, and it has created that path's directories. */
	if (fstatat(x->root, l->path, &first, AT_SYMLINK_NOFOLLOW) < 0 ||
	    fstatat(t.dir, t.name, &own, AT_SYMLINK_NOFOLLOW) < 0 || own.st_ino != first.st_ino) {
		x->level->touched = true;
		rc = create_hard_link(&t,
				      &(struct create_target){t.rules, x->root, l->path, l->path},
				      CREATE_REPLACE_TREE, e);
	}
	if (--l->left == 0)
		first_link_free(x, l);
	return rc < 0 ? rc : 1;
}

/* ---- Directories ---- */

/* Removes the entries of `dir` that are not among the `n` sorted names. */
static int entries_prune(int dir, char *const *names, size_t n, struct err *e)
{
	auto_dir_names have = {0};
	int rc = dir_names_read(dir, LIMIT_SCAN_NAMES, &have);

	if (rc < 0)
		return err_code(e, rc, "cannot list a directory of the snapshot");
	for (size_t i = 0; rc == 0 && i < have.n; i++)
		if (!bsearch(&have.v[i], names, n, sizeof *names, str_order))
			rc = dir_remove(dir, have.v[i], e);
	return rc;
}

static int directory_enter(struct mirroring *x, const struct scanned_file *f, struct err *e)
{
	const struct create_target t = target_of(x, f);
	struct mirror_level *level;
	struct stat old;
	int rc = 0;

	if (f->changed || !x->level->up) {
		rc = create_entry(&t, &(struct file_meta){.mode = S_IFDIR}, CREATE_REPLACE_TREE,
				  &old, e);
		x->level->touched |= !S_ISDIR(old.st_mode);
	}
	rc = rc < 0 ? rc : create_open_dir(&t, e);
	if (rc < 0)
		return rc;
	level = xmalloc(sizeof *level);
	*level = (struct mirror_level){.from = f->fd, .to = rc, .up = x->level};
	x->level = level;
	return f->changed ? entries_prune(level->to, f->names->v, f->names->n, e) : 0;
}

static void level_pop(struct mirroring *x)
{
	auto_free struct mirror_level *level = x->level;

	close(level->to);
	x->level = level->up;
}

static int mirror_leave(void *arg, const struct scanned_file *f, struct err *e)
{
	struct mirroring *x = arg;
	const struct timespec times[] = {f->st.st_mtim, f->st.st_mtim};
	int to = x->level->to;
	int rc = f->changed ? xattrs_clear(x, to) : 0;

	if (!f->changed && x->level->touched && futimens(to, times) < 0)
		rc = -errno;
	if (rc < 0)
		rc = err_code(e, rc, "cannot update the attributes of %.300s", f->path);
	else if (f->changed)
		rc = meta_copy(x, f, to, e);
	level_pop(x);
	return rc;
}

/* Leaves an empty file or directory, over which restic's jail mounts the part. */
static int part_omit(struct mirroring *x, const struct scanned_file *f, struct in_place_part *part,
		     struct err *e)
{
	const struct create_target t = target_of(x, f);
	const mode_t type = f->st.st_mode & S_IFMT;
	auto_close int fd = -1;
	struct stat old;
	int rc;

	part->omitted = true;
	x->m->bytes += part->bytes;
	if (x->thaw_ms && fstatat(t.dir, t.name, &old, AT_SYMLINK_NOFOLLOW) == 0 &&
	    (old.st_mode & S_IFMT) == type)
		return SCAN_SKIP;
	x->level->touched = true;
	rc = create_clear(&t, CREATE_REPLACE_TREE, &old, e);
	if (rc == 0)
		rc = create_entry(&t, &(struct file_meta){.mode = type}, CREATE_REPLACE_TREE, NULL,
				  e);
	fd = S_ISREG(type) ? rc : -1;
	return rc < 0 ? rc : SCAN_SKIP;
}

static int file_visit(struct mirroring *x, const struct scanned_file *f, struct err *e)
{
	const struct create_target t = target_of(x, f);
	uint64_t work = FILE_WORK + (uint64_t)f->st.st_blocks * 512;
	int rc = f->changed ? file_check_space(x->root, 0) : 0;
	struct in_place_part *part = in_place_find(x->m->in_place, f);
	struct stat old;

	if (rc < 0)
		return err_code(e, rc, "cannot copy %.300s", f->path);
	if (part)
		return part_omit(x, f, part, e);
	if (f->spared)
		return create_clear(&t, CREATE_REPLACE_TREE, &old, e);
	if (S_ISDIR(f->st.st_mode))
		return directory_enter(x, f, e);
	if (!x->level->up && *f->name) /* a host path has no name, and may be a file */
		return err_set(e, -ENOTDIR, "%s is not a directory", f->path);
	x->level->touched |= f->changed;
	if (f->changed && clone_update(x, f))
		return 0;
	if (cancel_check(x->m->cancel, e) < 0)
		return -ECANCELED;
	if (file_is_deferred(x, f)) {
		x->m->work_deferred += work;
		return create_clear(&t, CREATE_REPLACE_TREE, &old, e);
	}
	rc = f->st.st_nlink > 1 ? link_mirror(x, f, e) : 0;
	if (rc != 0)
		return MIN_OF(rc, 0);
	x->m->bytes += S_ISREG(f->st.st_mode) ? (uint64_t)f->st.st_size : 0;
	x->m->work_done += f->changed ? work : 0;
	return f->changed ? file_mirror(x, f, e) : 0;
}

/* The top level stands for the directory of the current volume, which has its _data. */
static int mirror_visit(void *arg, const struct scanned_file *f, struct err *e)
{
	struct mirroring *x = arg;

	if (!x->level->up) {
		auto_free char *name = xstrndup(f->path, path_parent_len(f->path));

		fd_close_at(&x->level->to);
		x->level->to = open_below(x->root, name, O_RDONLY | O_DIRECTORY);
		if (x->level->to < 0)
			return err_code(e, x->level->to, "cannot open the copy of %s", name);
	}
	return file_visit(x, f, e);
}

/* ---- Volumes ---- */

/* Creates the volume's directory, and replaces its volume.json if that differs. */
static int about_mirror(const struct mirroring *x, const char *name, struct err *e)
{
	auto_free char *from = xasprintf("%s/%s/" VOLUME_ABOUT, x->m->from, name);
	auto_free char *to = xasprintf("%s/" VOLUME_ABOUT, name);
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	auto_buf old = BUF_INIT(LIMIT_JSON_BODY);
	int rc = file_read_at(AT_FDCWD, from, &text);

	if (mkdirat(x->root, name, 0755) < 0 && errno != EEXIST)
		rc = -errno;
	else if (rc == -ENOENT)
		return dir_remove(x->root, to, e);
	if (rc == 0 && (file_read_at(x->root, to, &old) < 0 || !str_same(old.p, text.p)))
		rc = file_write_unsynced(x->root, to, text.p, text.len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot copy %s", from) : 0;
}

/* Creates a host path's directory, which stays empty if there is nothing to save. */
static int source_mirror(const struct mirroring *x, const char *path, const char *name,
			 struct err *e)
{
	auto_free char *data = xasprintf("%s/_data", name);

	if (mkdirat(x->root, name, 0755) < 0 && errno != EEXIST)
		return err_sys(e, "cannot copy %.300s", path);
	return str_is_set(strmap_get(&x->m->sources->real, path)) ? 0
								  : dir_remove(x->root, data, e);
}

static int volumes_mirror(struct mirroring *x, struct err *e)
{
	CLEANUP(strs_done) struct strs names = {0};

	if (volumes_check_source(x->m->from, x->m->volumes, e) < 0)
		return e->code;
	LIST_EACH (volume, x->m->volumes) {
		char *name = *LIST_ADD(&names) = volume_dir_name(volume->key);
		int rc = volume_is_path(volume->key) ? source_mirror(x, volume->key, name, e)
						     : about_mirror(x, name, e);

		if (rc < 0)
			return rc;
	}
	if (names.n)
		qsort(names.v, names.n, sizeof *names.v, str_order);
	return entries_prune(x->root, names.v ? names.v : (char *[]){NULL}, names.n, e);
}

uint64_t mirror_spare(uint64_t disk_bytes)
{
	return MIN_OF(disk_bytes / LIMIT_BULK_PART, LIMIT_MIRROR_SPARE);
}

int mirror_pass(struct mirror *m, uint64_t thaw_ms, struct err *e)
{
	auto_close int root = open(m->to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct mirror_level top = {.from = -1, .to = -1};
	struct mirroring x = {.m = m,
			      .thaw_ms = thaw_ms,
			      .root = root,
			      .level = &top,
			      .xattrs.values = BUF_INIT(LIMIT_MIRROR_XATTRS)};
	const enum scan_mode live = m->skip_sync ? SCAN_AGAIN : SCAN_LIVE;
	const struct scan scan = {.dir = m->from,
				  .volumes = m->volumes,
				  .sources = m->sources,
				  .mode = thaw_ms ? SCAN_FROZEN : live,
				  .cancel = m->cancel,
				  .visit = mirror_visit,
				  .leave = mirror_leave,
				  .arg = &x};
	struct statfs disk;
	struct stat st;
	int rc;

	if (root < 0 || fstatfs(root, &disk) < 0 || fstat(root, &st) < 0)
		return err_sys(e, "cannot open %s", m->to);
	x.device = st.st_dev;
	x.xfs = disk.f_type == XFS_SUPER_MAGIC;
	x.spare = MAX_OF(mirror_spare(disk.f_blocks * (uint64_t)disk.f_frsize), m->spare);
	for (size_t i = 0; m->in_place && i < m->in_place->parts.n; i++)
		m->in_place->parts.v[i].omitted = false;
	m->bytes = m->work_done = m->work_deferred = 0;
	rc = volumes_mirror(&x, e);
	if (rc < 0) /* it may have removed a volume that the latest scan saw */
		scan_state_done(&m->changes);
	else
		rc = changes_scan(&m->changes, &scan, e);
	while (x.level != &top)
		level_pop(&x);
	fd_close_at(&top.to);
	while (x.links)
		first_link_free(&x, x.links);
	xattrs_done(&x.xattrs);
	return rc;
}
