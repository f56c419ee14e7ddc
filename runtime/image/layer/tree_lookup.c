/*
 * Path lookup and symbolic link resolution in a partly unpacked image. See tree.h.
 *
 * Lookups see the lower layers as overlayfs would. See "whiteouts and opaque directories" in
 * the kernel's overlayfs documentation.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/layer/tree_impl.h"

/* Returns 1 if any ancestor of `path` in this layer is opaque, 0 if none is, or -errno. */
static int has_opaque_ancestor(int root, const char *path)
{
	auto_free char *dir = xstrdup(path);
	auto_close int at = fcntl(root, F_DUPFD_CLOEXEC, 0);
	int rc = at < 0 ? -errno : 0;

	for (char *name = dir, *slash; rc == 0 && (slash = strchr(name, '/')); name = slash + 1) {
		int next;

		*slash = '\0';
		next = openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		if (next < 0)
			return errno == ENOENT || errno == ENOTDIR || errno == ELOOP ? 0 : -errno;
		close(at);
		at = next;
		rc = tree_is_opaque(at);
	}
	return rc;
}

/*
 * Looks up `path` in one layer. Returns an O_PATH descriptor, -ENOENT if the search should continue
 * in the lower layers, or -ENOTDIR if this layer hides the path.
 */
static int lookup_in_layer(int root, const char *path)
{
	struct stat st;
	auto_close int fd = open_below(root, path, O_PATH);

	if (fd == -ENOENT) {
		int opaque = has_opaque_ancestor(root, path);

		return opaque < 0 ? opaque : opaque ? -ENOTDIR : -ENOENT;
	}
	if (fd < 0)
		return fd == -ELOOP ? -ENOTDIR : fd;
	if (fstat(fd, &st) < 0)
		return -errno;
	return tree_is_whiteout(&st) ? -ENOTDIR : TAKE_FD(fd);
}

static int lookup_in_lowers(const struct tree *t, const char *path)
{
	STRS_EACH (lower, t->lowers) {
		auto_close int root = open(lower, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		int fd = root < 0 ? -errno : lookup_in_layer(root, path);

		/* Do not mistake a missing layer for a missing file. */
		if (root < 0)
			return fd == -ENOENT ? -EUCLEAN : fd;
		if (fd == -ENOTDIR)
			return -ENOENT;
		if (fd != -ENOENT)
			return fd;
	}
	return -ENOENT;
}

int tree_lookup_lower(const struct tree *t, const char *path)
{
	int opaque = has_opaque_ancestor(t->parent.root, path);

	return opaque < 0 ? opaque : opaque ? -ENOENT : lookup_in_lowers(t, path);
}

/* Reads the target of this layer's link at `path`, or gives "" if there is no link. */
static int link_target_read(const struct tree *t, const char *path, char ret[PATH_MAX],
			    struct err *e)
{
	auto_close int fd = open_below(t->parent.root, path, O_PATH);
	struct stat st = {0};
	ssize_t n = 0;

	*ret = '\0';
	if (fd == -ENOENT || fd == -ENOTDIR)
		return 0;
	if (fd < 0)
		return err_code(e, fd, "cannot look up /%s in the layer", path);
	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat /%s in the layer", path);
	if (S_ISLNK(st.st_mode))
		n = readlinkat(fd, "", ret, PATH_MAX - 1);
	if (n < 0)
		return err_sys(e, "cannot read symbolic link /%s in the layer", path);
	ret[n] = '\0';
	return 0;
}

/* Moves one component from `rest` to `at`. For a link, prepends its target to `rest` instead. */
static int resolve_step(const struct tree *t, struct buf *at, char **rest, struct err *e)
{
	size_t n = strcspn(*rest, "/"), before = at->len;
	const char *left = *rest + n + strspn(*rest + n, "/");
	char target[PATH_MAX] = "";
	char *next;
	int rc = 0;

	if (n == 2 && memcmp(*rest, "..", 2) == 0) {
		buf_cut(at, path_parent_len(buf_text(at))); /* ".." of the root is the root */
	} else if (n > 0 && !(n == 1 && **rest == '.')) {
		(void)buf_addf(at, "%s%.*s", at->len ? "/" : "", (int)n, *rest);
		if (buf_status(at) < 0)
			return err_set(e, -EINVAL,
				       "the path is too long after resolving symbolic links");
		rc = link_target_read(t, buf_text(at), target, e);
	}
	if (*target)
		buf_cut(at, *target == '/' ? 0 : before);
	next = xasprintf("%s%s%s", target, *target ? "/" : "", left);
	free(*rest);
	*rest = next;
	return rc;
}

int tree_resolve(struct tree *t, struct buf *path, struct err *e)
{
	const char *slash = path->len ? strrchr(path->p, '/') : NULL;
	auto_buf at = BUF_INIT(PATH_MAX);
	auto_free char *rest = NULL, *name = NULL;
	int rc = 0;

	/*
	 * Fast path: if this layer has the parent as a real directory, there is no link to resolve.
	 */
	if (!slash || parent_dir_open(&t->parent, path->p, (size_t)(slash - path->p)) == 0)
		return 0;
	rest = xstrndup(path->p, (size_t)(slash - path->p));
	for (int steps = 0; rc == 0 && *rest; steps++) {
		if (steps == LIMIT_LAYER_STEPS)
			return err_set(e, -EINVAL,
				       "the path of member \"%.200s\" has more than %d directories "
				       "and symbolic links: the links may form a loop",
				       path->p, LIMIT_LAYER_STEPS);
		rc = resolve_step(t, &at, &rest, e);
	}
	if (rc < 0)
		return err_wrap(e, "member \"%.200s\"", path->p);
	name = xasprintf("%s/%s", buf_text(&at), slash + 1);
	return tree_path(name, path, e);
}
