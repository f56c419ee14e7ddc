/*
 * Copying files and directories. See copier.h.
 *
 * Links in the destination's own path are followed. Below it none is: a file replaces a link, and a
 * directory cannot, except with `through_links`. Nothing else uses the destination during the copy,
 * and it is discarded after a failure, so files are written in place.
 */
#include "builder/files/copier.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/sendfile.h>

#include "base/file.h"
#include "base/tar/tar_walk.h"
#include "builder/files/chmod.h"
#include "builder/files/walk.h"
#include "runtime/container/root/path.h"
#include "runtime/image/layer/tree_impl.h"

#define SLICE (16 << 20)     /* bytes copied between two checks for cancellation and free space */
#define LARGE_FILE (1 << 20) /* the size from which sharing extents is worth trying */

struct copier {
	const struct copy_options *o;
	char *top; /* the real path of the match's copy */
	struct tar_links links;

	char *path; /* the real path of the current file */
	const char *name;
	char *dir_path; /* of its directory, before links are followed */
	char *dir_real;
	int dir;
	int file; /* the current file or directory while it is open */
};

static void copier_done(struct copier *c)
{
	free(c->top);
	free(c->path);
	free(c->dir_path);
	free(c->dir_real);
	tar_links_done(&c->links);
	fd_close_at(&c->dir);
	fd_close_at(&c->file);
}
#define auto_copier CLEANUP(copier_done) struct copier

static int copier_failed(const struct copier *c, const char *action, struct err *e)
{
	return err_sys(e, "cannot %s /%.300s", action, c->path);
}

/* Makes `path` the current directory. */
static int copier_enter(struct copier *c, const char *path, struct err *e)
{
	str_set(&c->dir_path, path);
	str_set(&c->dir_real, path);
	fd_close_at(&c->dir);
	c->dir = root_open(c->o->root, path, O_PATH | O_DIRECTORY);
	if (c->dir == -ELOOP && c->o->through_links) {
		free(TAKE_PTR(c->dir_real));
		if (root_resolve(c->o->root, path, &c->dir_real, e) < 0)
			return -EINVAL;
		c->dir = root_open(c->o->root, c->dir_real, O_PATH | O_DIRECTORY);
	}
	return c->dir < 0 ? err_code(e, c->dir, "cannot open directory /%.300s", path) : 0;
}

/* Makes `path`, which is relative to the match, the current file. */
static int copier_locate(struct copier *c, const char *path, struct err *e)
{
	const char *name;
	auto_free char *joined = root_join(c->top, path), *dir_path = root_split(joined, &name);
	int rc = 0;

	fd_close_at(&c->file);
	if (strlen(joined) >= PATH_MAX)
		return err_set(e, -ENAMETOOLONG, "the path /%.200s... is longer than %d bytes",
			       joined, PATH_MAX - 1);
	if (!c->dir_path || strcmp(dir_path, c->dir_path) != 0)
		rc = copier_enter(c, dir_path, e);
	if (rc < 0)
		return rc;
	free(c->path);
	c->path = root_join(c->dir_real, name);
	c->name = *name ? c->path + strlen(c->path) - strlen(name) : ".";
	return 0;
}

/* Removes the file that has the current name, if there is one. */
static int copier_clear(const struct copier *c, struct err *e)
{
	if (unlinkat(c->dir, c->name, 0) == 0 || errno == ENOENT)
		return 0;
	if (errno == EISDIR)
		return err_set(e, -EISDIR, "cannot replace directory /%.300s with a file", c->path);
	return copier_failed(c, "replace", e);
}

/* ---- Metadata ---- */

static int copier_times(const struct copier *c, const struct stat *st, struct err *e)
{
	const struct timespec times[] = {st->st_mtim, st->st_mtim};

	if (utimensat(c->dir, c->name, times, AT_SYMLINK_NOFOLLOW) < 0)
		return copier_failed(c, "set the time of", e);
	return 0;
}

static int copier_xattr(void *arg, const char *name, const void *value, size_t n, struct err *e)
{
	const struct copier *c = arg;

	return tree_xattr_fd(c->file, c->path, name, value, n, e);
}

/* Sets the owner first, because that clears setuid and capabilities. */
static int copier_owner_and_mode(const struct copier *c, const struct stat *st, struct err *e)
{
	struct files_owner owner = c->o->owner;
	mode_t mode = st->st_mode;

	if (!owner.set)
		owner = (struct files_owner){.uid = st->st_uid, .gid = st->st_gid};
	if (fchownat(c->dir, c->name, owner.uid, owner.gid, AT_SYMLINK_NOFOLLOW) < 0)
		return copier_failed(c, "set the owner of", e);
	if (c->o->chmod)
		(void)chmod_apply(c->o->chmod, &mode);
	if (!S_ISLNK(mode) && fchmodat(c->dir, c->name, mode & 07777, 0) < 0)
		return copier_failed(c, "set the mode of", e);
	return 0;
}

static int copier_metadata(struct copier *c, const struct files_entry *f, struct err *e)
{
	int rc = copier_owner_and_mode(c, &f->st, e);

	return rc < 0 ? rc : files_entry_xattrs(f, copier_xattr, c, e);
}

/* ---- Content ---- */

/* Copies the bytes from `at` to `end`, to the same offset. Returns 0 or -errno. */
static int content_copy_range(int in, int out, off_t at, off_t end, bool share,
			      struct cancel *cancel)
{
	int rc = at && lseek(out, at, SEEK_SET) < 0 ? -errno : 0;

	while (rc == 0 && at < end) {
		size_t wanted = (size_t)MIN_OF(end - at, SLICE);
		ssize_t n = -1;

		rc = cancel && cancel_is_signaled(cancel) ? -ECANCELED
							  : file_check_space(out, wanted);
		if (rc < 0)
			break;
		if (share)
			n = copy_file_range(in, &at, out, NULL, wanted, 0);
		share = n > 0;
		if (!share)
			n = sendfile(out, in, &at, wanted);
		if (n <= 0)
			rc = n < 0 ? -errno : -EIO;
	}
	return rc;
}

/* Copies a file's content and keeps its holes. Returns 0 or -errno. */
static int content_copy(int in, int out, const struct stat *st, struct cancel *cancel)
{
	bool share = st->st_size >= LARGE_FILE;
	off_t at, end = 0;
	int rc = 0;

	if (st->st_blocks >= st->st_size / 512)
		return content_copy_range(in, out, 0, st->st_size, share, cancel);
	while (rc == 0 && (at = lseek(in, end, SEEK_DATA)) >= 0) {
		end = lseek(in, at, SEEK_HOLE);
		rc = end < 0 ? -errno : content_copy_range(in, out, at, end, share, cancel);
	}
	if (rc == 0 && (errno != ENXIO || ftruncate(out, st->st_size) < 0))
		return -errno;
	return rc;
}

/* ---- Files ---- */

static int copier_create(struct copier *c, struct err *e)
{
	const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;

	c->file = openat(c->dir, c->name, flags, 0600);
	if (c->file < 0 && errno == EEXIST) {
		int rc = copier_clear(c, e);

		if (rc < 0)
			return rc;
		c->file = openat(c->dir, c->name, flags, 0600);
	}
	return c->file < 0 ? copier_failed(c, "create", e) : 0;
}

static int copier_regular(struct copier *c, const struct files_entry *f, struct err *e)
{
	auto_close int in = files_entry_open(f, e), direct = -1;
	int rc = in < 0 ? in : copier_create(c, e);

	if (rc < 0)
		return rc;
	/* Extents can only be shared within one file system, and the overlay counts as another. */
	if (f->st.st_size >= LARGE_FILE && c->o->upper >= 0)
		direct = root_open(c->o->upper, c->path, O_WRONLY);
	rc = content_copy(in, direct >= 0 ? direct : c->file, &f->st, c->o->cancel);
	if (rc == -ECANCELED)
		return cancel_check(c->o->cancel, e);
	return rc < 0 ? err_code(e, rc, "cannot write /%.300s", c->path) : 0;
}

static int copier_hard_link(const struct copier *c, const char *target, struct err *e)
{
	const char *name;
	auto_free char *dir_path = root_split(target, &name);
	auto_close int dir = root_open(c->o->root, dir_path, O_PATH | O_DIRECTORY);
	int rc = copier_clear(c, e);

	if (rc == 0 && (dir < 0 || linkat(dir, name, c->dir, c->name, 0) < 0))
		return err_code(e, dir < 0 ? dir : -errno, "cannot link /%.200s to /%.200s",
				c->path, target);
	return rc;
}

/* Creates a symbolic link, device or FIFO. A socket becomes an empty file, as in BuildKit. */
static int copier_special(const struct copier *c, const struct files_entry *f, struct err *e)
{
	mode_t type = S_ISSOCK(f->st.st_mode) ? S_IFREG : f->st.st_mode & S_IFMT;
	char target[PATH_MAX] = "";
	int rc = copier_clear(c, e);

	if (rc < 0)
		return rc;
	if (type != S_IFLNK)
		rc = mknodat(c->dir, c->name, type, f->st.st_rdev);
	else if (readlinkat(f->dir, f->name, target, sizeof target - 1) < 0)
		rc = -1;
	else
		rc = symlinkat(target, c->dir, c->name);
	return rc < 0 ? copier_failed(c, "create", e) : 0;
}

/* Returns whether the current name is a directory, or a link that leads to one. */
static bool copier_finds_directory(const struct copier *c)
{
	auto_close int fd = path_open(c->o->root, c->path, O_PATH | O_DIRECTORY, 0);

	return fd >= 0;
}

static int copier_directory(struct copier *c, const struct files_entry *f, struct err *e)
{
	bool created = mkdirat(c->dir, c->name, 0700) == 0;

	if (!created && errno != EEXIST)
		return copier_failed(c, "create directory", e);
	c->file = openat(c->dir, c->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (c->file < 0 && (errno == ENOTDIR || errno == ELOOP)) {
		int rc;

		if (!c->o->through_links || !*f->path)
			return err_set(e, -ENOTDIR, "cannot copy to non-directory: /%.300s",
				       c->path);
		if (copier_finds_directory(c))
			return 0;
		rc = copier_clear(c, e);
		return rc < 0 ? rc : copier_directory(c, f, e);
	}
	if (c->file < 0)
		return copier_failed(c, "open directory", e);
	if (!*f->path && !c->o->with_top)
		return 0;
	if (created || !f->implied)
		return copier_metadata(c, f, e);
	return fchmod(c->file, f->st.st_mode & 07777) < 0 ? copier_failed(c, "set the mode of", e)
							  : 0;
}

static int copier_visit(void *arg, const struct files_entry *f, struct err *e)
{
	struct copier *c = arg;
	const char *linked;
	int rc = copier_locate(c, f->path, e);

	if (rc < 0)
		return rc;
	if (S_ISDIR(f->st.st_mode))
		return copier_directory(c, f, e);
	linked = S_ISREG(f->st.st_mode) ? tar_links_note(&c->links, &f->st, c->path) : NULL;
	if (linked)
		return copier_hard_link(c, linked, e);
	rc = S_ISREG(f->st.st_mode) ? copier_regular(c, f, e) : copier_special(c, f, e);
	if (rc == 0)
		rc = copier_metadata(c, f, e);
	return rc < 0 ? rc : copier_times(c, &f->st, e);
}

static int copier_leave(void *arg, const struct files_entry *f, struct err *e)
{
	int rc = copier_locate(arg, f->path, e);

	return rc < 0 ? rc : copier_times(arg, &f->st, e);
}

/* Sets c->top for a source with this path, and creates the directories that lead to it. */
static int copier_prepare(struct copier *c, const char *source, bool directory, struct err *e)
{
	const struct copy_options *o = c->o;
	const char *name, *last = strrchr(o->dest, '/');
	bool into = !last[1] || strcmp(last, "/.") == 0;
	auto_free char *dest = NULL, *parent = NULL;
	auto_close int existing = -1;
	int rc = root_resolve(o->root, o->dest, &dest, e);

	if (rc < 0)
		return rc;
	existing = root_open(o->root, dest, O_PATH | O_DIRECTORY);
	parent = root_split(dest, &name);
	into = into || existing >= 0 || (directory && existing == -ENOENT);
	name = strrchr(source, '/') ? strrchr(source, '/') + 1 : source;
	c->top = root_join(dest, into && !directory ? name : "");
	if (existing >= 0)
		return 0;
	return root_make_dir(o->root, into ? dest : parent, chmod_new_directory(o->chmod),
			     &o->owner, e);
}

int copier_match(const struct copy_options *o, const struct files_match *m, struct err *e)
{
	auto_copier c = {.o = o, .dir = -1, .file = -1};
	int rc = copier_prepare(&c, m->path, S_ISDIR(m->st.st_mode), e);

	return rc < 0 ? rc
		      : files_walk(m, &(struct files_visitor){copier_visit, copier_leave, &c}, e);
}

int copier_document(const struct copy_options *o, const struct plan_file *file, struct err *e)
{
	auto_copier c = {.o = o, .dir = -1, .file = -1};
	auto_free char *name = root_clean(file->name);
	const char *content = str_or_empty(file->content);
	int rc = copier_prepare(&c, name, false, e);

	if (rc >= 0)
		rc = copier_locate(&c, "", e);
	if (rc >= 0)
		rc = copier_create(&c, e);
	if (rc < 0)
		return rc;
	rc = file_write_bulk(c.file, content, strlen(content));
	if (rc < 0)
		return err_code(e, rc, "cannot write /%.300s", c.path);
	return copier_owner_and_mode(&c, &(struct stat){.st_mode = S_IFREG | 0644}, e);
}
