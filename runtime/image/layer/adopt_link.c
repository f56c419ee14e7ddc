/*
 * Creating a layer from the files of others, through hard links. See adopt.h.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "runtime/image/layer/adopt.h"
#include "runtime/image/layer/merged.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/tree_impl.h"

struct linking {
	const struct adopt_job *job;
	int roots[MERGED_ROOTS];
	struct tree tree; /* the new layer */
	struct buf path;
	char xattr_names[XATTR_LIST_MAX], xattr_value[XATTR_SIZE_MAX];
	struct err *e;
};

/* Returns whether any layer in `view` hides what lies below it at the current path. */
static bool link_is_opaque(const struct linking *l, const struct merged_view *view)
{
	for (size_t i = 0; i < view->n; i++) {
		auto_close int fd = tree_open_below(l->roots[view->root[i]], buf_text(&l->path),
						    O_RDONLY | O_DIRECTORY);

		if (fd == -ENOTDIR || fd == -ELOOP || (fd >= 0 && tree_is_opaque(fd)))
			return true;
	}
	return false;
}

static int link_xattrs(struct linking *l, int from, int to)
{
	const char *names = l->xattr_names, *path = buf_text(&l->path);
	ssize_t n = flistxattr(from, l->xattr_names, sizeof l->xattr_names);
	int rc = 0;

	if (n < 0 && errno != ENOTSUP)
		return err_sys(l->e, "cannot list the extended attributes of /%s", path);
	for (const char *name = names; rc == 0 && name - names < n; name += strlen(name) + 1) {
		ssize_t size = fgetxattr(from, name, l->xattr_value, sizeof l->xattr_value);

		rc = size < 0
			     ? err_sys(l->e, "cannot read extended attribute %s of /%s", name, path)
			     : tree_xattr_fd(to, path, name, l->xattr_value, (size_t)size, l->e);
	}
	return rc;
}

static int link_content(struct linking *l, const struct merged_view *view, int to);

/* Directories cannot be linked, so this creates one like that of the topmost layer. */
static int link_dir(struct linking *l, const struct merged_view *view,
		    const struct merged_name *name, int parent)
{
	const char *path = buf_text(&l->path);
	auto_close int from = tree_open_below(l->roots[name->root], path, O_RDONLY | O_DIRECTORY);
	auto_close int to = -1;
	struct tree_meta meta;
	struct stat st;
	int rc;

	if (from < 0 || fstat(from, &st) < 0)
		return err_code(l->e, from < 0 ? from : -errno, "cannot open directory /%s", path);
	meta = (struct tree_meta){
		.uid = st.st_uid, .gid = st.st_gid, .mode = st.st_mode, .mtime = st.st_mtim};
	if (mkdirat(parent, name->name, 0700) < 0)
		return err_sys(l->e, "cannot create directory /%s", path);
	to = openat(parent, name->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (to < 0)
		return err_sys(l->e, "cannot open directory /%s", path);
	rc = link_is_opaque(l, view) ? tree_set_opaque(to, path, l->e) : 0;
	if (rc == 0)
		rc = link_content(l, name->below, to);
	/* The attributes come last, because the entries must not inherit a default ACL. */
	if (rc == 0)
		rc = link_xattrs(l, from, to);
	if (rc == 0)
		rc = tree_file_own(buf_text(&l->path), to, &meta, l->e);
	return rc < 0 ? rc : tree_file_end(buf_text(&l->path), TAKE_FD(to), &meta, l->e);
}

static int link_whiteout(struct linking *l, const char *name, int to)
{
	auto_close int below = tree_look_below(&l->tree, buf_text(&l->path));

	if (below == -ENOENT || mknodat(to, name, S_IFCHR, makedev(0, 0)) == 0)
		return 0;
	return err_sys(l->e, "cannot create a whiteout for /%s", buf_text(&l->path));
}

static int link_name(struct linking *l, const struct merged_view *view,
		     const struct merged_name *name, int to)
{
	if (buf_addf(&l->path, "%s%s", l->path.len ? "/" : "", name->name) < 0)
		return err_set(l->e, -EINVAL, "the path of a file in /%.200s is too long",
			       buf_text(&l->path));
	if (name->below)
		return link_dir(l, view, name, to);
	if (name->gone)
		return link_whiteout(l, name->name, to);
	/* Each component of the path is a directory in this layer, and layers never change. */
	if (linkat(l->roots[name->root], buf_text(&l->path), to, name->name, 0) < 0)
		return err_sys(l->e, "cannot link /%s into the new layer", buf_text(&l->path));
	return 0;
}

static int link_content(struct linking *l, const struct merged_view *view, int to)
{
	size_t path_len = l->path.len;
	struct merged_names names;
	int rc = merged_read(l->roots, view, buf_text(&l->path), true, &names, NULL, l->e);

	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		rc = cancel_check(l->job->cancel, l->e);
		if (rc == 0)
			rc = link_name(l, view, &names.v[i], to);
		buf_cut(&l->path, path_len);
	}
	merged_names_done(&names);
	return rc;
}

int layer_link_files(const struct adopt_job *job, const struct strs *layers, struct err *e)
{
	auto_close int root = openat(job->layer_dir, "diff", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_free struct linking *l = NULL;
	struct merged_view view = {0};
	int rc;

	if (root < 0)
		return err_sys(e, "cannot open the layer's directory");
	l = xcalloc(1, sizeof *l);
	l->job = job;
	l->e = e;
	buf_init(&l->path, PATH_MAX);
	rc = tree_init(&l->tree, root, job->lowers, e);
	while (rc == 0 && view.n < layers->n) {
		l->roots[view.n] = open(layers->v[view.n], O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (l->roots[view.n] < 0) {
			rc = err_sys(e, "cannot open layer %s", layers->v[view.n]);
			break;
		}
		view.root[view.n] = (unsigned char)view.n;
		view.n++;
	}
	if (rc == 0)
		rc = link_content(l, &view, root);
	for (size_t i = 0; i < view.n; i++)
		close(l->roots[i]);
	tree_done(&l->tree);
	buf_done(&l->path);
	return rc;
}

static int link_beside(const char *from, const char *to, const char *name)
{
	auto_free char *old = xasprintf("%s/../%s", from, name);
	auto_free char *new = xasprintf("%s/../%s", to, name);

	return link(old, new) < 0 ? -errno : 0;
}

int layer_link_tar(const char *from, const char *to, struct err *e)
{
	int rc = link_beside(from, to, RECIPE_NAME);

	if (rc == -ENOENT)
		rc = link_beside(from, to, "blob");
	return rc < 0 ? err_code(e, rc, "cannot link the layer's recipe or blob") : 0;
}
