/*
 * Opening and creating the parent directories of a layer's members. See tree.h.
 *
 * tree_file.c creates the files, tree_lookup.c resolves symbolic links, and tree_whiteout.c handles
 * whiteouts.
 */
#include "runtime/image/layer/tree.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "base/mem.h"
#include "base/tar/tar_extract.h"
#include "runtime/image/layer/tree_impl.h"

int tree_open_below(int dirfd, const char *path, int flags)
{
	struct open_how how = {
		.flags = (uint64_t)(unsigned)(flags | O_CLOEXEC | O_NOFOLLOW),
		.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS |
			   RESOLVE_NO_XDEV,
	};
	long fd;

	do /* EAGAIN: a rename elsewhere in the file system raced with ".." checks */
		fd = syscall(SYS_openat2, dirfd, *path ? path : ".", &how, sizeof how);
	while (fd < 0 && (errno == EINTR || errno == EAGAIN));
	return fd < 0 ? -errno : (int)fd;
}

bool tree_is_whiteout(const struct stat *st)
{
	return S_ISCHR(st->st_mode) && st->st_rdev == makedev(0, 0);
}

int tree_init(struct tree *t, int root, const struct strs *lowers, struct err *e)
{
	*t = (struct tree){.root = root, .lowers = lowers, .parent = -1};
	buf_init(&t->parent_path, PATH_MAX);
	buf_init(&t->dir_times, LIMIT_LAYER_HEADERS);
	buf_init(&t->whiteout_dirs, LIMIT_LAYER_HEADERS);
	if (fchown(root, 0, 0) < 0 || fchmod(root, 0755) < 0)
		return err_sys(e, "cannot set the owner and mode of the layer's root directory");
	return 0;
}

void tree_done(struct tree *t)
{
	if (t->parent >= 0)
		close(t->parent);
	t->parent = -1;
	buf_done(&t->parent_path);
	buf_done(&t->dir_times);
	buf_done(&t->whiteout_dirs);
}

int tree_path(const char *name, struct buf *ret, struct err *e)
{
	int depth = 1;

	(void)tar_path_clean(name, ret);
	if (buf_status(ret) < 0 || ret->len >= PATH_MAX - 1)
		return err_set(e, -EINVAL, "the name of member \"%.200s...\" is too long", name);
	for (size_t i = 0; i < ret->len; i++)
		depth += ret->p[i] == '/';
	if (depth > LIMIT_LAYER_DEPTH)
		return err_set(e, -EINVAL, "member \"%.200s\" is more than %d directories deep",
			       name, LIMIT_LAYER_DEPTH);
	return 0;
}

/* Creates the missing parent `name` in `dirfd`. Returns its descriptor or -errno. */
static int tree_mkdir(int dirfd, const char *name, const char *path, struct err *e)
{
	auto_close int fd = -1;
	struct stat st;

	if (mkdirat(dirfd, name, 0700) < 0)
		return err_sys(e, "cannot create directory %s", path);
	fd = openat(dirfd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &st) < 0)
		return err_sys(e, "cannot open directory %s", path);
	/* The setgid bit is inherited from the parent. */
	if (fchown(fd, 0, 0) < 0 || fchmod(fd, 0755 | (st.st_mode & S_ISGID)) < 0)
		return err_sys(e, "cannot set the owner and mode of directory %s", path);
	return TAKE_FD(fd);
}

/* Opens one path component, creating it if needed. A whiteout becomes an opaque directory. */
static int tree_step(int dirfd, const char *name, const char *path, struct err *e)
{
	int fd = openat(dirfd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct stat st;
	int rc;

	if (fd >= 0)
		return fd;
	if (errno == ENOENT)
		return tree_mkdir(dirfd, name, path, e);
	if (errno != ENOTDIR && errno != ELOOP)
		return err_sys(e, "cannot open directory %s", path);
	if (fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	if (!tree_is_whiteout(&st))
		return err_set(e, -EINVAL,
			       "cannot create a member inside %s: it is not a directory", path);
	if (unlinkat(dirfd, name, 0) < 0)
		return err_sys(e, "cannot replace %s", path);
	fd = tree_mkdir(dirfd, name, path, e);
	if (fd < 0)
		return fd;
	rc = tree_set_opaque(fd, path, e);
	if (rc < 0) {
		close(fd);
		return rc;
	}
	return fd;
}

static int tree_walk(struct tree *t, const char *path, struct err *e)
{
	auto_free char *part = xstrdup(path);
	auto_close int at = fcntl(t->root, F_DUPFD_CLOEXEC, 0);

	if (at < 0)
		return err_sys(e, "cannot open the layer's root");
	for (char *name = part, *end; name; name = end ? end + 1 : NULL) {
		int next;

		end = strchr(name, '/');
		if (end)
			*end = '\0';
		next = tree_step(at, name, part, e);
		if (end)
			*end = '/';
		if (next < 0)
			return next;
		close(at);
		at = next;
	}
	return TAKE_FD(at);
}

void tree_forget_parent(struct tree *t)
{
	if (t->parent >= 0)
		close(t->parent);
	t->parent = -1;
	buf_reset(&t->parent_path);
}

int tree_enter_known(struct tree *t, const char *path, size_t n)
{
	auto_free char *dir = xstrndup(path, n);
	int fd;

	if (t->parent >= 0 && t->parent_path.len == n &&
	    memcmp(buf_text(&t->parent_path), dir, n) == 0)
		return 0;
	fd = tree_open_below(t->root, dir, O_RDONLY | O_DIRECTORY);
	if (fd < 0)
		return fd;
	tree_forget_parent(t);
	t->parent = fd;
	return buf_add(&t->parent_path, dir, n);
}

int tree_enter(struct tree *t, const char *path, size_t n, struct err *e)
{
	auto_free char *dir = xstrndup(path, n);
	int fd, rc = tree_enter_known(t, path, n);

	if (rc == 0)
		return 0;
	if (rc != -ENOENT && rc != -ENOTDIR && rc != -ELOOP)
		return err_code(e, rc, "cannot open directory %s", dir);
	fd = tree_walk(t, dir, e);
	if (fd < 0)
		return fd;
	tree_forget_parent(t);
	t->parent = fd;
	return buf_add(&t->parent_path, dir, n);
}

int tree_parent(struct tree *t, const char *path, const char **ret_name, struct err *e)
{
	const char *slash = strrchr(path, '/');

	*ret_name = slash ? slash + 1 : path;
	return tree_enter(t, path, slash ? (size_t)(slash - path) : 0, e);
}

int tree_claim(struct tree *t, const char *name, const char *path, bool dir, struct err *e)
{
	struct stat st;

	if (fstatat(t->parent, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot stat %s", path);
	if (dir && S_ISDIR(st.st_mode))
		return 1;
	t->replaced = t->replaced || !tree_is_whiteout(&st);
	if (S_ISDIR(st.st_mode))
		return dir_remove(t->parent, name, e);
	return unlinkat(t->parent, name, 0) < 0 ? err_sys(e, "cannot replace %s", path) : 0;
}
