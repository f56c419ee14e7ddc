/*
 * Creating files whose names, types and metadata are untrusted. See create.h.
 *
 * Every creating system call here fails with EEXIST instead of using an existing name. A name is
 * examined only after that, so a new file costs one call.
 */
#include "base/fs/create.h"

#include <fcntl.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/xattr.h>

#include "base/file.h"
#include "base/fs/resolve.h"

#define SLICE (16 << 20) /* bytes copied between two checks */

struct file_meta file_meta_of(const struct stat *st)
{
	return (struct file_meta){.mode = st->st_mode,
				  .uid = st->st_uid,
				  .gid = st->st_gid,
				  .mtime = st->st_mtim,
				  .device = st->st_rdev};
}

/* Reports errno as the reason why `action` failed. */
static int target_failed(const struct create_target *t, const char *action, struct err *e)
{
	return err_sys(e, "cannot %s %.300s", action, t->path);
}

/* ---- Creating and replacing ---- */

/* Rejects a name that could lead out of the directory, in case a caller has not cleaned it. */
static int name_check(const struct create_target *t, struct err *e)
{
	if (strchr(t->name, '/') || strcmp(t->name, "..") == 0)
		return err_set(e, -EINVAL, "cannot create %.300s: its name is invalid", t->path);
	return 0;
}

/* Removes the file that has the name. Returns 1 if it is a directory and `keep_dir` is set. */
static int name_clear(const struct create_target *t, enum create_replace replace, bool keep_dir,
		      struct stat *ret_old, struct err *e)
{
	if (fstatat(t->dir, t->name, ret_old, AT_SYMLINK_NOFOLLOW) < 0) {
		*ret_old = (struct stat){0};
		return errno == ENOENT ? 0 : target_failed(t, "stat", e);
	}
	if (keep_dir && S_ISDIR(ret_old->st_mode))
		return 1;
	if (replace == CREATE_EXCLUSIVE)
		return err_code(e, -EEXIST, "cannot create %.300s", t->path);
	if (!S_ISDIR(ret_old->st_mode))
		return unlinkat(t->dir, t->name, 0) < 0 ? target_failed(t, "replace", e) : 0;
	if (replace == CREATE_REPLACE_FILE || strcmp(t->name, ".") == 0)
		return err_set(e, -EISDIR, "cannot replace directory %.300s with a file", t->path);
	return dir_remove(t->dir, t->name, e);
}

int create_clear(const struct create_target *t, enum create_replace replace, struct stat *ret_old,
		 struct err *e)
{
	int rc = name_check(t, e);

	return rc < 0 ? rc : name_clear(t, replace, false, ret_old, e);
}

/* Returns the descriptor of a regular file, 0 for other types, or -1 and sets errno. */
static int node_create(const struct create_target *t, const struct file_meta *m)
{
	switch (m->mode & S_IFMT) {
	case S_IFREG:
		return openat(t->dir, t->name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
			      0600);
	case S_IFDIR:
		return mkdirat(t->dir, t->name, 0700);
	case S_IFLNK:
		return symlinkat(str_or_empty(m->link), t->dir, t->name);
	default:
		return mknodat(t->dir, t->name, m->mode & S_IFMT, m->device);
	}
}

int create_entry(const struct create_target *t, const struct file_meta *m,
		 enum create_replace replace, struct stat *ret_old, struct err *e)
{
	struct stat ignored, *old = ret_old ? ret_old : &ignored;
	int rc = name_check(t, e);

	*old = (struct stat){0};
	if (rc < 0)
		return rc;
	rc = node_create(t, m);
	if (rc < 0 && errno == EEXIST) {
		rc = name_clear(t, replace, S_ISDIR(m->mode), old, e);
		if (rc != 0)
			return MIN_OF(rc, 0);
		rc = node_create(t, m);
	}
	return rc < 0 ? target_failed(t, S_ISDIR(m->mode) ? "create directory" : "create", e) : rc;
}

int create_hard_link(const struct create_target *t, const struct create_target *from,
		     enum create_replace replace, struct err *e)
{
	struct stat old;
	int rc = name_check(t, e);

	if (rc < 0)
		return rc;
	rc = linkat(from->dir, from->name, t->dir, t->name, 0);
	if (rc < 0 && errno == EEXIST) {
		rc = name_clear(t, replace, false, &old, e);
		if (rc < 0)
			return rc;
		rc = linkat(from->dir, from->name, t->dir, t->name, 0);
	}
	return rc < 0 ? err_sys(e, "cannot link %.200s to %.200s", t->path, from->path) : 0;
}

int create_open_dir(const struct create_target *t, struct err *e)
{
	int fd = openat(t->dir, t->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	return fd < 0 ? target_failed(t, "open directory", e) : fd;
}

int create_parent(const struct create_target *t, const struct file_meta *m, struct err *e)
{
	struct file_meta dir = {.mode = S_IFDIR | m->mode, .uid = m->uid, .gid = m->gid};
	int rc = create_entry(t, &dir, CREATE_EXCLUSIVE, NULL, e);
	auto_close int fd = rc < 0 ? rc : create_open_dir(t, e);
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0)
		return target_failed(t, "stat", e);
	dir.mode |= st.st_mode & S_ISGID;
	rc = create_set_meta(t, fd, &dir, META_OWNER | META_MODE, e);
	return rc < 0 ? rc : TAKE_FD(fd);
}

/* ---- Metadata ---- */

/* Like Docker, tolerates a file system without extended attributes. */
static int xattr_set(const struct create_target *t, int fd, const struct file_xattr *x,
		     struct err *e)
{
	auto_free char *path =
		fd < 0 ? xasprintf("%s/%d/%s", resolve_fd_dir, t->dir, t->name) : NULL;
	bool needed = t->rules->exact_xattrs ||
		      (t->rules->needs_capabilities && strcmp(x->name, XATTR_CAPABILITY) == 0);
	int rc = path ? lsetxattr(path, x->name, x->value, x->n, 0)
		      : fsetxattr(fd, x->name, x->value, x->n, 0);

	if (rc == 0 || (!needed && (errno == ENOTSUP || errno == EPERM)))
		return 0;
	return err_sys(e, "cannot set extended attribute %s on %.300s", x->name, t->path);
}

static int acls_remove(const struct create_target *t, int fd, mode_t type, struct err *e)
{
	static const char *const names[] = {"system.posix_acl_access", "system.posix_acl_default"};
	auto_free char *path =
		fd < 0 ? xasprintf("%s/%d/%s", resolve_fd_dir, t->dir, t->name) : NULL;

	for (size_t i = 0; !S_ISLNK(type) && i < (S_ISDIR(type) ? 2u : 1u); i++)
		if ((path ? lremovexattr(path, names[i]) : fremovexattr(fd, names[i])) < 0 &&
		    errno != ENODATA && errno != ENOTSUP)
			return target_failed(t, "remove the inherited ACL of", e);
	return 0;
}

static int xattrs_set(const struct create_target *t, int fd, const struct file_meta *m,
		      struct err *e)
{
	int rc = t->rules->exact_xattrs ? acls_remove(t, fd, m->mode, e) : 0;

	for (size_t i = 0; rc == 0 && i < m->n_xattrs; i++)
		if (!t->rules->xattr_allowed || t->rules->xattr_allowed(m->xattrs[i].name))
			rc = xattr_set(t, fd, &m->xattrs[i], e);
	return rc;
}

/* Returns as chmod() does. glibc's AT_SYMLINK_NOFOLLOW does the same, but only through /proc. */
static int name_chmod(const struct create_target *t, mode_t mode)
{
	auto_free char *path = NULL;
	auto_close int fd = -1;
	struct stat st;

	if (t->rules->private_dir)
		return fchmodat(t->dir, t->name, mode, 0);
	fd = openat(t->dir, t->name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &st) < 0)
		return -1;
	if (S_ISLNK(st.st_mode)) {
		errno = EOPNOTSUPP;
		return -1;
	}
	path = xasprintf("%s/%d", resolve_fd_dir, fd);
	return fchmodat(AT_FDCWD, path, mode, 0);
}

int create_set_meta(const struct create_target *t, int fd, const struct file_meta *m,
		    unsigned parts, struct err *e)
{
	const struct timespec times[] = {m->mtime, m->mtime};
	const int nofollow = AT_SYMLINK_NOFOLLOW;
	const mode_t mode = m->mode & 07777;
	struct stat st = {.st_mode = m->mode};

	if (parts & META_HARD_LINK) {
		if (fstatat(t->dir, t->name, &st, nofollow) < 0)
			return target_failed(t, "stat", e);
		if (st.st_uid == m->uid && st.st_gid == m->gid)
			parts &= ~(unsigned)META_OWNER;
	}
	if (parts & META_OWNER && (fd < 0 ? fchownat(t->dir, t->name, m->uid, m->gid, nofollow)
					  : fchown(fd, m->uid, m->gid)) < 0)
		return target_failed(t, "set the owner of", e);
	if (parts & META_XATTRS) {
		int rc = xattrs_set(t, fd, m, e);

		if (rc < 0)
			return rc;
	}
	if (parts & META_MODE && !S_ISLNK(st.st_mode) &&
	    (fd < 0 ? name_chmod(t, mode) : fchmod(fd, mode)) < 0)
		return target_failed(t, "set the mode of", e);
	if (parts & META_TIME &&
	    (fd < 0 ? utimensat(t->dir, t->name, times, nofollow) : futimens(fd, times)) < 0)
		return target_failed(t, "set the modification time of", e);
	return 0;
}

/* ---- Content ---- */

int content_copy_range(const struct content_copy *c, off_t at, uint64_t n)
{
	for (bool share = c->share; n > 0;) {
		size_t wanted = (size_t)MIN_OF(n, (uint64_t)SLICE);
		ssize_t done = c->check ? c->check(c->arg, c->out, wanted) : 0;

		if (done < 0)
			return (int)done;
		done = share ? copy_file_range(c->in, &at, c->out, NULL, wanted, 0) : 0;
		share = done > 0; /* it fails between file systems, for example */
		if (!share)
			done = sendfile(c->out, c->in, &at, wanted);
		if (done <= 0)
			return done < 0 ? -errno : -ENODATA;
		n -= (uint64_t)done;
	}
	return 0;
}

int content_copy_file(const struct content_copy *c, const struct stat *st)
{
	int rc = 0;

	if (st->st_blocks >= st->st_size / 512) /* it has no holes */
		return content_copy_range(c, 0, (uint64_t)st->st_size);
	for (off_t end = 0; rc == 0;) {
		off_t at = lseek(c->in, end, SEEK_DATA);

		if (at < 0)
			return errno != ENXIO || ftruncate(c->out, st->st_size) < 0 ? -errno : 0;
		end = lseek(c->in, at, SEEK_HOLE);
		if (end < 0 || lseek(c->out, at, SEEK_SET) < 0)
			return -errno;
		rc = content_copy_range(c, at, (uint64_t)(end - at));
	}
	return rc;
}
