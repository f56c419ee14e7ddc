/*
 * Creating a layer's files, directories, links and devices. See tree.h.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "runtime/image/layer/tree_impl.h"

#define MTIME_MAX_S (INT64_MAX / 1000000000) /* in the year 2262 */

struct timespec tree_mtime(struct timespec mtime, bool symlink)
{
	bool settable = mtime.tv_sec >= 0 && mtime.tv_sec <= MTIME_MAX_S;

	return settable || symlink ? mtime : (struct timespec){0};
}

static void times_of(const struct tree_meta *meta, struct timespec ret[2])
{
	ret[0] = meta->mtime;
	ret[1] = meta->mtime;
}

/* Opens the parent of a non-directory member, and removes whatever has its name. */
static int tree_place(struct tree *t, const char *path, const char **ret_name, struct err *e)
{
	int rc = tree_parent(t, path, ret_name, e);

	if (rc == 0)
		rc = tree_claim(t, *ret_name, path, false, e);
	return rc < 0 ? rc : 0;
}

/* Tolerates a file system without extended attributes, unless capabilities would be lost. */
static int xattr_failed(const char *path, const char *name, struct err *e)
{
	if ((errno == ENOTSUP || errno == EPERM) && strcmp(name, "security.capability") != 0)
		return 0;
	return err_sys(e, "cannot set extended attribute %s on %s", name, path);
}

/* The order matters: chown clears setuid and capabilities, and an ACL changes the mode. */
int tree_file_own(const char *path, int fd, const struct tree_meta *meta, struct err *e)
{
	int rc = 0;

	if (fchown(fd, meta->uid, meta->gid) < 0)
		return err_sys(e, "cannot set the owner of %s", path);
	for (size_t i = 0; rc == 0 && i < meta->n_xattrs; i++) {
		const struct tar_xattr *x = &meta->xattrs[i];

		rc = tree_xattr_fd(fd, path, x->name, x->value, x->n, e);
	}
	if (rc == 0 && fchmod(fd, meta->mode & 07777) < 0)
		return err_sys(e, "cannot set the mode of %s", path);
	return rc;
}

static int tree_xattrs_at(int dirfd, const char *name, const char *path,
			  const struct tree_meta *meta, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < meta->n_xattrs; i++) {
		auto_free char *at = xasprintf("/proc/self/fd/%d/%s", dirfd, name);
		const struct tar_xattr *x = &meta->xattrs[i];

		if (tree_xattr_allowed(x->name) && lsetxattr(at, x->name, x->value, x->n, 0) < 0)
			rc = xattr_failed(path, x->name, e);
	}
	return rc;
}

/*
 * Applies `meta` to a file that is not open. An owner that is already right is not set again, so
 * that a hard link whose header lacks the file's capabilities does not clear them.
 */
static int tree_own_at(int dirfd, const char *name, const char *path, const struct tree_meta *meta,
		       struct err *e)
{
	struct timespec times[2];
	struct stat st;
	int rc;

	times_of(meta, times);
	if (fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	if ((st.st_uid != meta->uid || st.st_gid != meta->gid) &&
	    fchownat(dirfd, name, meta->uid, meta->gid, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot set the owner of %s", path);
	rc = tree_xattrs_at(dirfd, name, path, meta, e);
	if (rc < 0)
		return rc;
	if (!S_ISLNK(st.st_mode) && fchmodat(dirfd, name, meta->mode & 07777, 0) < 0)
		return err_sys(e, "cannot set the mode of %s", path);
	if (utimensat(dirfd, name, times, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot set the modification time of %s", path);
	return 0;
}

static int tree_dir_remember(struct tree *t, const char *path, const struct tree_meta *meta,
			     struct err *e)
{
	(void)buf_add(&t->dir_times, &meta->mtime, sizeof meta->mtime);
	if (buf_add(&t->dir_times, path, strlen(path) + 1) < 0)
		return err_set(e, -EMSGSIZE, "the layer has too many directories");
	return 0;
}

/* A tar of an overlay's upper directory has overlayfs' own mark in place of an OCI whiteout. */
static bool meta_is_opaque(const struct tree_meta *meta)
{
	for (size_t i = 0; i < meta->n_xattrs; i++) {
		const struct tar_xattr *x = &meta->xattrs[i];

		if (strcmp(x->name, TREE_OPAQUE_XATTR) == 0 && x->n == 1 &&
		    *(const char *)x->value == 'y')
			return true;
	}
	return false;
}

int tree_dir(struct tree *t, const char *path, const struct tree_meta *meta, struct err *e)
{
	const char *name;
	int rc = tree_parent(t, path, &name, e);

	if (rc == 0)
		rc = tree_claim(t, name, path, true, e);
	if (rc < 0)
		return rc;
	if (rc == 0 && mkdirat(t->parent, name, 0700) < 0)
		return err_sys(e, "cannot create directory %s", path);
	rc = tree_enter(t, path, strlen(path), e);
	if (rc == 0 && meta_is_opaque(meta))
		rc = tree_set_opaque(t->parent, path, e);
	if (rc == 0)
		rc = tree_file_own(path, t->parent, meta, e);
	return rc < 0 ? rc : tree_dir_remember(t, path, meta, e);
}

int tree_symlink(struct tree *t, const char *path, const char *target, const struct tree_meta *meta,
		 struct err *e)
{
	const char *name;
	int rc = tree_place(t, path, &name, e);

	if (rc < 0)
		return rc;
	if (symlinkat(target, t->parent, name) < 0)
		return err_sys(e, "cannot create symbolic link %s", path);
	return tree_own_at(t->parent, name, path, meta, e);
}

int tree_hardlink(struct tree *t, const char *path, const char *target,
		  const struct tree_meta *meta, struct err *e)
{
	const char *slash = strrchr(target, '/'), *base = slash ? slash + 1 : target, *name;
	auto_free char *dir = xstrndup(target, slash ? (size_t)(slash - target) : 0);
	auto_close int from = -1;
	struct stat st;
	int rc;

	if (strcmp(path, target) == 0)
		return err_set(e, -EINVAL, "%s is a hard link to itself", path);
	rc = tree_place(t, path, &name, e);
	if (rc < 0)
		return rc;
	from = tree_open_below(t->root, dir, O_PATH | O_DIRECTORY);
	rc = from < 0 ? from : fstatat(from, base, &st, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : 0;
	if (rc == -ENOENT || rc == -ENOTDIR || rc == -ELOOP)
		return err_set(
			e, -EINVAL,
			"cannot create hard link %.200s: its target %.200s is not an earlier "
			"member of the same layer",
			path, target);
	if (rc < 0)
		return err_code(e, rc, "cannot create hard link %s to %s", path, target);
	if (tree_is_whiteout(&st))
		return tree_whiteout(t, path, e);
	/* Without AT_SYMLINK_FOLLOW, a target that is a symbolic link is not followed. */
	if (linkat(from, base, t->parent, name, 0) < 0)
		return err_sys(e, "cannot create hard link %s to %s", path, target);
	return tree_own_at(t->parent, name, path, meta, e);
}

int tree_node(struct tree *t, const char *path, mode_t type, dev_t device,
	      const struct tree_meta *meta, struct err *e)
{
	const char *name;
	int rc = tree_place(t, path, &name, e);

	if (rc < 0)
		return rc;
	/* overlayfs treats the character device 0:0 as a whiteout, so handle it as one. */
	if (S_ISCHR(type) && device == makedev(0, 0))
		return tree_whiteout(t, path, e);
	if (mknodat(t->parent, name, type | 0600, device) < 0)
		return err_sys(e, "cannot create device or FIFO %s", path);
	return tree_own_at(t->parent, name, path, meta, e);
}

int tree_file(struct tree *t, const char *path, int *ret_fd, struct err *e)
{
	const char *name;
	int rc = tree_place(t, path, &name, e);

	if (rc < 0)
		return rc;
	*ret_fd =
		openat(t->parent, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
	return *ret_fd < 0 ? err_sys(e, "cannot create file %s", path) : 0;
}

int tree_file_end(const char *path, int fd, const struct tree_meta *meta, struct err *e)
{
	struct timespec times[2];
	int rc = 0;

	times_of(meta, times);
	if (futimens(fd, times) < 0)
		rc = err_sys(e, "cannot set the modification time of %s", path);
	if (close(fd) < 0 && rc == 0)
		rc = err_sys(e, "cannot write file %s", path);
	return rc;
}

bool tree_xattr_allowed(const char *name)
{
	if (strncmp(name, "user.", 5) == 0)
		return strncmp(name, "user.overlay.", 13) != 0;
	return strcmp(name, "security.capability") == 0 ||
	       strcmp(name, "system.posix_acl_access") == 0 ||
	       strcmp(name, "system.posix_acl_default") == 0;
}

int tree_xattr_fd(int fd, const char *path, const char *name, const void *value, size_t n,
		  struct err *e)
{
	if (!tree_xattr_allowed(name) || fsetxattr(fd, name, value, n, 0) == 0)
		return 0;
	return xattr_failed(path, name, e);
}

int tree_finish(struct tree *t, struct err *e)
{
	int rc = tree_whiteouts_prune(t, e);

	if (rc < 0)
		return rc;
	tree_forget_parent(t);
	for (size_t at = 0; at < t->dir_times.len;) {
		struct tree_meta meta;
		struct timespec times[2];
		const char *path = t->dir_times.p + at + sizeof meta.mtime;
		auto_close int fd = tree_open_below(t->root, path, O_RDONLY | O_DIRECTORY);

		memcpy(&meta.mtime, t->dir_times.p + at, sizeof meta.mtime);
		times_of(&meta, times);
		/* Skip a directory that a later member has replaced. */
		if (fd >= 0 && futimens(fd, times) < 0)
			return err_sys(e, "cannot set the modification time of %s", path);
		at += sizeof meta.mtime + strlen(path) + 1;
	}
	return 0;
}
