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

#include "runtime/image/layer/tree_impl.h"

int tree_set_opaque(int fd, const char *path, struct err *e)
{
	if (fsetxattr(fd, TREE_OPAQUE_XATTR, "y", 1, 0) < 0)
		return err_sys(e, "cannot mark directory %s as opaque", path);
	return 0;
}

bool tree_is_opaque(int fd)
{
	char c;

	return fgetxattr(fd, TREE_OPAQUE_XATTR, &c, 1) == 1 && c == 'y';
}

/* Records that t->parent contains a whiteout. Consecutive duplicates are common and are skipped. */
static int whiteout_remember(struct tree *t, struct err *e)
{
	const struct buf *b = &t->whiteout_dirs;
	const char *path = t->parent.path;
	size_t n = strlen(path) + 1;

	if (b->len >= n && memcmp(b->p + b->len - n, path, n) == 0 &&
	    (b->len == n || b->p[b->len - n - 1] == '\0'))
		return 0;
	if (buf_add(&t->whiteout_dirs, path, n) < 0)
		return err_set(e, -EMSGSIZE, "the layer has whiteouts in too many directories");
	return 0;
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
	return rc < 0 ? err_code(e, rc, "cannot create a whiteout for %s", path)
		      : whiteout_remember(t, e);
}

int tree_opaque(struct tree *t, const char *path, struct err *e)
{
	int rc = tree_enter(t, path, strlen(path), e);

	return rc < 0 ? rc : tree_set_opaque(t->parent.fd, path, e);
}

/* Removes `name` if it is a whiteout that hides nothing. A failed lookup keeps it. */
static int whiteout_prune(struct tree *t, int dirfd, const char *dir, const char *name,
			  struct err *e)
{
	auto_free char *path = xasprintf("%s%s%s", dir, *dir ? "/" : "", name);
	auto_close int below = -1;
	struct stat st;

	if (fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	if (!tree_is_whiteout(&st))
		return 0;
	below = tree_lookup_lower(t, path);
	if (below == -ENOENT && unlinkat(dirfd, name, 0) < 0)
		return err_sys(e, "cannot remove %s", path);
	return 0;
}

static int whiteouts_prune_dir(struct tree *t, const char *path, struct err *e)
{
	int fd = open_below(t->parent.root, path, O_RDONLY | O_DIRECTORY), rc = 0;
	DIR *dir;

	if (fd < 0) /* a later member has replaced it */
		return 0;
	dir = fdopendir(fd);
	if (!dir)
		abort(); /* out of memory */
	for (const struct dirent *d; rc == 0 && (d = readdir(dir));)
		if (d->d_type == DT_CHR || d->d_type == DT_UNKNOWN)
			rc = whiteout_prune(t, fd, path, d->d_name, e);
	closedir(dir);
	return rc;
}

static int path_compare(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

int tree_whiteouts_prune(struct tree *t, struct err *e)
{
	auto_free const char **paths = NULL;
	size_t n = 0;
	int rc = 0;

	for (size_t at = 0; at < t->whiteout_dirs.len; at++)
		n += t->whiteout_dirs.p[at] == '\0';
	paths = xcalloc(n + 1, sizeof *paths);
	for (size_t i = 0, at = 0; i < n; at += strlen(paths[i++]) + 1)
		paths[i] = t->whiteout_dirs.p + at;
	/* A directory is listed each time that the tar returns to it, but is checked only once. */
	qsort(paths, n, sizeof *paths, path_compare);
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (i == 0 || strcmp(paths[i], paths[i - 1]) != 0)
			rc = whiteouts_prune_dir(t, paths[i], e);
	return rc;
}
