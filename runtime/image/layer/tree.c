/*
 * Opening and creating the parent directories of a layer's members. See tree.h.
 *
 * tree_file.c creates the files, tree_lookup.c resolves symbolic links, and tree_whiteout.c handles
 * whiteouts.
 */
#include "runtime/image/layer/tree.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/limits/image.h"
#include "base/tar/tar_extract.h"
#include "runtime/image/layer/tree_impl.h"

/* The owner root:root and the mode of directories that are not members. */
static const struct file_meta implied_dir = {.mode = S_IFDIR | 0755};

bool tree_is_whiteout(const struct stat *st)
{
	return S_ISCHR(st->st_mode) && st->st_rdev == makedev(0, 0);
}

int tree_init(struct tree *t, int root, const struct strs *lowers, struct err *e)
{
	*t = (struct tree){.lowers = lowers, .parent = {root, open_below, O_RDONLY, -1, NULL}};
	buf_init(&t->dir_times, LIMIT_LAYER_HEADERS);
	return tree_set_meta(root, "the layer's root directory", &implied_dir,
			     META_OWNER | META_MODE, e);
}

void tree_done(struct tree *t)
{
	parent_dir_close(&t->parent);
	buf_done(&t->dir_times);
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

/* Opens one path component, creating it if needed. A whiteout becomes an opaque directory. */
static int tree_step(const struct tree *t, int dirfd, const char *name, const char *path,
		     struct err *e)
{
	const struct create_target target = {&tree_rules, dirfd, name, path};
	auto_close int fd = create_open_dir(&target, NULL);
	struct stat st;
	int rc;

	if (fd >= 0)
		return TAKE_FD(fd);
	if (fd == -ENOENT)
		return create_parent(&target, &implied_dir, e);
	if (fd != -ENOTDIR && fd != -ELOOP)
		return err_code(e, fd, "cannot open directory %s", path);
	if (fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	if (!tree_is_whiteout(&st))
		return err_set(e, -EINVAL,
			       "cannot create a member inside %s: it is not a directory", path);
	rc = create_clear(&target, CREATE_REPLACE_FILE, &st, e);
	fd = rc < 0 ? rc : create_parent(&target, &implied_dir, e);
	rc = fd < 0 ? fd : t->set_opaque(t->arg, path, e);
	return rc < 0 ? rc : TAKE_FD(fd);
}

/* Creates what is missing of the directory in the first `n` bytes of `path`. */
static int tree_walk(struct tree *t, const char *path, size_t n, struct err *e)
{
	auto_free char *part = xstrndup(path, n);
	auto_close int at = fcntl(t->parent.root, F_DUPFD_CLOEXEC, 0);

	if (at < 0)
		return err_sys(e, "cannot open the layer's root");
	for (char *name = part, *end; name; name = end ? end + 1 : NULL) {
		int next;

		end = strchr(name, '/');
		if (end)
			*end = '\0';
		next = tree_step(t, at, name, part, e);
		if (end)
			*end = '/';
		if (next < 0)
			return next;
		close(at);
		at = next;
	}
	return 0;
}

int tree_enter(struct tree *t, const char *path, size_t n, struct err *e)
{
	int rc = parent_dir_open(&t->parent, path, n);

	if (rc == -ENOENT || rc == -ENOTDIR || rc == -ELOOP) {
		rc = tree_walk(t, path, n, e);
		if (rc < 0)
			return rc;
		rc = parent_dir_open(&t->parent, path, n);
	}
	return rc < 0 ? err_code(e, rc, "cannot open directory %.*s", (int)n, path) : 0;
}

int tree_target(struct tree *t, const char *path, struct create_target *ret, struct err *e)
{
	int rc = tree_enter(t, path, path_parent_len(path), e);

	*ret = (struct create_target){&tree_rules, t->parent.fd, path_last_name(path), path};
	return rc;
}
