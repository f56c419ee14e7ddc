/*
 * Creating a layer from the files of others, through hard links or as a copy. See adopt.h.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/tar/tar_walk.h"
#include "runtime/image/layer/adopt.h"
#include "runtime/image/layer/merged.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/times.h"
#include "runtime/image/layer/tree_impl.h"

struct linking {
	const struct adopt_job *job;
	int roots[MERGED_ROOTS];
	struct tree tree; /* the new layer */
	struct buf path;

	/* Only for a copy. */
	struct times_list times;
	enum layer_copy kind;
	struct tar_links links;
	int64_t size;

	struct xattrs xattrs;
	struct err *e;
};

/* Returns 1 if a layer in `view` hides what lies below it at the current path, 0, or -errno. */
static int link_is_opaque(const struct linking *l, const struct merged_view *view)
{
	for (size_t i = 0; i < view->n; i++) {
		auto_close int fd = open_below(l->roots[view->root[i]], buf_text(&l->path),
					       O_RDONLY | O_DIRECTORY);
		int rc = fd < 0 ? fd : tree_is_opaque(fd);

		if (rc != 0 && rc != -ENOENT)
			return rc == -ENOTDIR || rc == -ELOOP ? 1 : rc;
	}
	return 0;
}

/* Returns the target for the current path, which may move when a name is added to it. */
static struct create_target link_target(const struct linking *l, int dir)
{
	const char *path = buf_text(&l->path);

	return (struct create_target){&tree_rules, dir, path_last_name(path), path};
}

/* Gives the open file `to` the metadata of `from`. */
static int link_meta(struct linking *l, int from, const struct stat *st, int to)
{
	const char *path = buf_text(&l->path);
	struct file_meta meta = file_meta_of(st);
	int rc = xattrs_read(&l->xattrs, from, NULL, tree_xattr_allowed);

	if (rc < 0)
		return err_code(l->e, rc, "cannot read the extended attributes of /%s", path);
	meta.xattrs = l->xattrs.v;
	meta.n_xattrs = l->xattrs.n;
	return tree_set_meta(to, path, &meta, META_ALL, l->e);
}

/* ---- Copying a file ---- */

/* Fills the new file `out`, and closes it. */
static int copy_regular(struct linking *l, const struct stat *st, int out)
{
	const char *path = buf_text(&l->path);
	auto_close int in = open_below(l->roots[0], path, O_RDONLY | O_NOATIME);
	int rc = in < 0 ? in : tree_copy_content(in, out, st, true, l->job->cancel);

	rc = rc < 0 ? err_code(l->e, rc, "cannot copy /%s", path) : link_meta(l, in, st, out);
	l->size += st->st_size;
	close(out);
	return rc;
}

static int copy_file(struct linking *l, const struct create_target *t)
{
	char link[PATH_MAX + 1] = "";
	struct file_meta meta;
	const char *first;
	struct stat st;
	int rc;

	if (fstatat(l->roots[0], t->path, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
	    (S_ISLNK(st.st_mode) && readlinkat(l->roots[0], t->path, link, PATH_MAX) < 0))
		return err_sys(l->e, "cannot copy /%s", t->path);
	meta = file_meta_of(&st);
	meta.link = link;
	first = tar_links_note(&l->links, &st, t->path);
	if (first) {
		const struct create_target from = {t->rules, l->tree.parent.root, first, first};

		rc = create_hard_link(t, &from, CREATE_EXCLUSIVE, l->e);
		return rc < 0 ? rc : create_set_meta(t, -1, &meta, META_TIME, l->e);
	}
	rc = create_entry(t, &meta, CREATE_EXCLUSIVE, NULL, l->e);
	if (rc < 0)
		return rc;
	return S_ISREG(st.st_mode) ? copy_regular(l, &st, rc)
				   : create_set_meta(t, -1, &meta, META_ALL, l->e);
}

/* Returns whether the next entry of the list of times is the current file, or is inside it. */
static bool copy_is_listed(const struct linking *l)
{
	const char *next = l->times.next.path;

	return next && strncmp(next, buf_text(&l->path), l->path.len) == 0 &&
	       (next[l->path.len] == '\0' || next[l->path.len] == '/');
}

/* Gives the current file its time from the list, if it is the next entry. */
static int copy_listed_time(struct linking *l, int to)
{
	const struct times_entry *next = &l->times.next;
	const struct timespec tar = {.tv_sec = next->tar_s};
	const struct file_meta meta = {.mtime = l->kind == LAYER_COPY_TAR ? tar : next->exact};
	const struct create_target t = link_target(l, to);
	int rc;

	if (!next->path || strcmp(next->path, buf_text(&l->path)) != 0)
		return 0;
	rc = create_set_meta(&t, -1, &meta, META_TIME, l->e);
	return rc < 0 ? rc : times_advance(&l->times, l->e);
}

/* ---- The walk ---- */

static int link_content(struct linking *l, const struct merged_view *view, int to);

/* Returns 1 if the lower layers have no directory at the current path, 0, or -errno. */
static int link_lacks_dir_below(const struct linking *l)
{
	auto_close int below = tree_lookup_lower(&l->tree, buf_text(&l->path));
	struct stat st;

	if (below < 0)
		return below == -ENOENT ? 1 : below;
	return fstat(below, &st) < 0 ? -errno : !S_ISDIR(st.st_mode);
}

/*
 * Fills the new directory `to`. overlayfs reports one link for a directory that it merges from
 * several layers, so a partial copy may only extend a directory that is merged anyway. Any other is
 * copied whole, and hides the original.
 */
static int link_dir_content(struct linking *l, const struct merged_view *view,
			    const struct merged_name *name, int to)
{
	const enum layer_copy kind = l->kind;
	int opaque = link_is_opaque(l, view), rc;

	if (opaque == 0 && kind == LAYER_COPY_LISTED)
		opaque = link_lacks_dir_below(l);
	if (opaque < 0)
		return err_code(l->e, opaque, "cannot read directory /%s", buf_text(&l->path));
	rc = opaque ? tree_set_opaque(to, buf_text(&l->path), l->e) : 0;
	if (opaque && kind == LAYER_COPY_LISTED)
		l->kind = LAYER_COPY_EXACT;
	if (rc == 0)
		rc = link_content(l, name->below, to);
	l->kind = kind;
	return rc;
}

/* Directories cannot be linked, so this creates one like that of the topmost layer. */
static int link_dir(struct linking *l, const struct merged_view *view,
		    const struct merged_name *name, const struct create_target *t)
{
	auto_close int from = open_below(l->roots[name->root], t->path, O_RDONLY | O_DIRECTORY);
	auto_close int to = -1;
	struct stat st;
	int rc;

	if (from < 0 || fstat(from, &st) < 0)
		return err_code(l->e, from < 0 ? from : -errno, "cannot open directory /%s",
				t->path);
	rc = create_entry(t, &(struct file_meta){.mode = S_IFDIR}, CREATE_EXCLUSIVE, NULL, l->e);
	to = rc < 0 ? rc : create_open_dir(t, l->e);
	rc = to < 0 ? to : link_dir_content(l, view, name, to);
	/* The attributes come last, because the entries must not inherit a default ACL. */
	return rc < 0 ? rc : link_meta(l, from, &st, to);
}

static int link_whiteout(struct linking *l, const struct create_target *t)
{
	auto_close int below = tree_lookup_lower(&l->tree, t->path);

	return below == -ENOENT ? 0 : create_entry(t, TREE_WHITEOUT, CREATE_EXCLUSIVE, NULL, l->e);
}

static int link_name(struct linking *l, const struct merged_view *view,
		     const struct merged_name *name, int to)
{
	struct create_target t;

	if (buf_addf(&l->path, "%s%s", l->path.len ? "/" : "", name->name) < 0)
		return err_set(l->e, -EINVAL, "the path of a file in /%.200s is too long",
			       buf_text(&l->path));
	if (l->kind == LAYER_COPY_LISTED && !copy_is_listed(l))
		return 0;
	t = link_target(l, to);
	if (name->below)
		return link_dir(l, view, name, &t);
	if (name->whiteout)
		return link_whiteout(l, &t);
	if (l->times.file)
		return copy_file(l, &t);
	/* Each component of the path is a directory in this layer, and layers never change. */
	return create_hard_link(&t,
				&(struct create_target){t.rules, l->roots[name->root], t.path,
							"its file in another layer"},
				CREATE_EXCLUSIVE, l->e);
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
		if (rc == 0)
			rc = copy_listed_time(l, to);
		buf_cut(&l->path, path_len);
	}
	merged_names_done(&names);
	return rc;
}

static int link_run(struct linking *l, const struct adopt_job *job, const struct strs *layers,
		    struct err *e)
{
	auto_close int root = openat(job->layer_dir, "diff", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct merged_view view = {0};
	int rc;

	if (root < 0)
		return err_sys(e, "cannot open the layer's directory");
	l->job = job;
	l->e = e;
	buf_init(&l->path, PATH_MAX);
	buf_init(&l->xattrs.values, LIMIT_LAYER_HEADERS);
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
	xattrs_done(&l->xattrs);
	return rc;
}

int layer_link_files(const struct adopt_job *job, const struct strs *layers, struct err *e)
{
	auto_free struct linking *l = xcalloc(1, sizeof *l);

	return link_run(l, job, layers, e);
}

int layer_copy_files(const struct adopt_job *job, const char *from, int times_dir,
		     enum layer_copy kind, int64_t *ret_size, struct err *e)
{
	auto_free struct linking *l = xcalloc(1, sizeof *l);
	auto_free char *layer = xstrdup(from);
	int rc = times_open(times_dir, &l->times, e);

	l->kind = kind;
	if (rc == 0)
		rc = link_run(l, job, &(struct strs){&layer, 1}, e);
	if (rc == 0 && l->times.next.path)
		rc = err_set(e, -EUCLEAN,
			     "the layer lacks /%.200s; run `shoal builder prune --all`",
			     l->times.next.path);
	*ret_size = l->size;
	tar_links_done(&l->links);
	times_close(&l->times);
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
