/*
 * Whiteouts and opaque directories in the form that overlayfs expects. See tree.h.
 *
 * overlayfs filters out whiteouts only in a directory that is merged from several layers; elsewhere
 * a whiteout shows up as an inaccessible file. So whiteouts that hide nothing are removed.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/fs/lookup.h"
#include "base/limits/image.h"
#include "runtime/image/layer/tree_impl.h"

int tree_set_opaque(int fd, const char *path, struct err *e)
{
	if (fsetxattr(fd, TREE_OPAQUE_XATTR, "y", 1, 0) < 0)
		return err_sys(e, "cannot mark directory %s as opaque", path);
	return 0;
}

int tree_is_opaque(int fd)
{
	char c = 0;

	if (fgetxattr(fd, TREE_OPAQUE_XATTR, &c, 1) < 0)
		return errno == ENODATA || errno == ENOTSUP || errno == ERANGE ? 0 : -errno;
	return c == 'y';
}

int tree_whiteout(struct tree *t, const char *path, struct err *e)
{
	struct create_target target;
	struct stat old;
	int rc = tree_target(t, path, &target, e);

	if (rc < 0)
		return rc;
	rc = create_entry(&target, TREE_WHITEOUT, CREATE_EXCLUSIVE, &old, NULL);
	if (rc == -EEXIST)
		return S_ISDIR(old.st_mode) ? tree_opaque(t, path, e) : 0;
	t->whiteouts = true;
	return rc < 0 ? err_code(e, rc, "cannot create a whiteout for %s", path) : 0;
}

int tree_opaque(struct tree *t, const char *path, struct err *e)
{
	int rc = tree_enter(t, path, strlen(path), e);

	return rc < 0 ? rc : t->set_opaque(t->arg, path, e);
}

/* Removes the whiteout at `path` in `dir` if it hides nothing. A failed lookup keeps it. */
static int whiteout_prune(const struct tree *t, int dir, const char *path, struct err *e)
{
	auto_close int below = tree_lookup_lower(t, path);
	struct stat st;

	if (below != -ENOENT)
		return 0;
	if (fstat(dir, &st) < 0 || unlinkat(dir, path_last_name(path), 0) < 0)
		return err_sys(e, "cannot remove %s", path);
	return tree_set_meta(dir, path, &(struct file_meta){.mtime = st.st_mtim}, META_TIME, e);
}

/* Prunes the directory `path` in `parent`. The depth is checked, as shoal-unpack is untrusted. */
static int whiteouts_prune_dir(const struct tree *t, int parent, const char *path, int depth,
			       struct err *e)
{
	int fd, rc = 0;
	int error = 0;
	DIR *dir;

	if (depth > LIMIT_LAYER_DEPTH)
		return err_set(e, -EINVAL, "/%.200s is more than %d directories deep", path,
			       LIMIT_LAYER_DEPTH);
	fd = open_below(parent, path_last_name(path), O_RDONLY | O_DIRECTORY | O_NOATIME);
	if (fd < 0)
		return err_code(e, fd, "cannot open directory /%s", path);
	dir = fdopendir(fd);
	if (!dir) {
		rc = err_sys(e, "cannot read directory /%s", path);
		close(fd);
		return rc;
	}
	for (const struct dirent *d; rc == 0 && (d = dir_next(dir, &error));) {
		auto_free char *child = NULL;
		struct stat st = {.st_mode = S_IFDIR};

		if (d->d_type != DT_DIR && d->d_type != DT_CHR && d->d_type != DT_UNKNOWN)
			continue;
		child = xasprintf("%s%s%s", path, *path ? "/" : "", d->d_name);
		if (d->d_type != DT_DIR && fstatat(fd, d->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0)
			rc = err_sys(e, "cannot stat %s", child);
		else if (S_ISDIR(st.st_mode))
			rc = whiteouts_prune_dir(t, fd, child, depth + 1, e);
		else if (tree_is_whiteout(&st))
			rc = whiteout_prune(t, fd, child, e);
	}
	closedir(dir);
	return error ? err_code(e, error, "cannot read directory /%s", path) : rc;
}

int tree_prune_whiteouts(int root, const struct strs *lowers, struct err *e)
{
	const struct tree t = {.lowers = lowers, .parent.root = root};

	return whiteouts_prune_dir(&t, root, "", 0, e);
}
