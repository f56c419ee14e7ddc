/*
 * Copying files and directories. See copier.h.
 *
 * Links in the destination's own path are followed. Below it none is: a file replaces a link, and a
 * directory cannot, except with `classic`. Nothing else uses the destination during the copy,
 * and it is discarded after a failure, so files are written in place.
 */
#include "builder/files/copier.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/file.h"
#include "base/tar/tar_walk.h"
#include "builder/files/chmod.h"
#include "builder/files/walk.h"
#include "runtime/container/root/path.h"
#include "runtime/image/layer/tree_impl.h"

#define LARGE_FILE (1 << 20) /* the size from which sharing extents is worth trying */

struct copier {
	const struct copy_options *o;
	char *top; /* the real path of the match's copy */
	struct tar_links links;
	struct xattrs xattrs;

	struct parent_dir parent;    /* of the current file, after links are followed */
	char *dir_path;              /* its path before that */
	struct create_target target; /* the current file */
	char *shown;                 /* its absolute path, for messages */
	const char *path;            /* its real path */
	int file;                    /* the current file or directory while it is open, or -1 */
};

static void copier_done(struct copier *c)
{
	free(c->top);
	free(c->shown);
	free(c->dir_path);
	xattrs_done(&c->xattrs);
	tar_links_done(&c->links);
	parent_dir_close(&c->parent);
	fd_close_at(&c->file);
}
#define auto_copier CLEANUP(copier_done) struct copier

/* Makes `path` the current directory. */
static int copier_enter(struct copier *c, const char *path, struct err *e)
{
	auto_free char *real = NULL;
	int rc = parent_dir_open(&c->parent, path, strlen(path));

	str_set(&c->dir_path, path);
	if (rc == -ELOOP && c->o->classic) {
		if (root_resolve(c->o->root, path, &real, e) < 0)
			return -EINVAL;
		rc = parent_dir_open(&c->parent, real, strlen(real));
	}
	return rc < 0 ? err_code(e, rc, "cannot open directory /%.300s", path) : 0;
}

/* Makes `path`, which is relative to the match, the current file. */
static int copier_locate(struct copier *c, const char *path, struct err *e)
{
	const char *name;
	auto_free char *joined = root_join(c->top, path), *dir_path = root_split(joined, &name);
	int rc = 0;

	if (c->file >= 0)
		close(TAKE_FD(c->file));
	if (strlen(joined) >= PATH_MAX)
		return err_set(e, -ENAMETOOLONG, "the path /%.200s... is longer than %d bytes",
			       joined, PATH_MAX - 1);
	if (!c->dir_path || strcmp(dir_path, c->dir_path) != 0)
		rc = copier_enter(c, dir_path, e);
	if (rc < 0)
		return rc;
	free(c->shown);
	c->shown = xasprintf("/%s%s%s", c->parent.path, *c->parent.path && *name ? "/" : "", name);
	c->path = c->shown + 1;
	c->target = (struct create_target){&tree_rules, c->parent.fd,
					   *name ? path_last_name(c->path) : ".", c->shown};
	return 0;
}

/* ---- Metadata ---- */

/* Returns the metadata of the copy of a file, after --chown and --chmod. */
static struct file_meta copier_meta(const struct copier *c, const struct stat *st)
{
	struct file_meta meta = file_meta_of(st);

	if (c->o->owner.set) {
		meta.uid = c->o->owner.uid;
		meta.gid = c->o->owner.gid;
	}
	if (c->o->chmod)
		(void)chmod_apply(c->o->chmod, &meta.mode);
	return meta;
}

/* Applies the metadata. The extended attributes follow the mode, so an ACL overrides --chmod. */
static int copier_set_meta(struct copier *c, const struct files_entry *f, struct err *e)
{
	struct file_meta meta = copier_meta(c, &f->st);
	unsigned time = S_ISDIR(f->st.st_mode) ? 0 : META_TIME; /* see copier_leave() */
	int rc = create_set_meta(&c->target, c->file, &meta, META_OWNER | META_MODE, e);

	if (rc == 0)
		rc = files_entry_xattrs(f, &c->xattrs, e);
	meta.xattrs = c->xattrs.v;
	meta.n_xattrs = c->xattrs.n;
	return rc < 0 ? rc : create_set_meta(&c->target, c->file, &meta, META_XATTRS | time, e);
}

/* ---- Files ---- */

static enum create_replace copier_replace(const struct copier *c)
{
	return c->o->classic ? CREATE_REPLACE_TREE : CREATE_REPLACE_FILE;
}

/* Creates the current file with the type in `meta`. A regular file is opened as c->file. */
static int copier_create(struct copier *c, const struct file_meta *meta, struct err *e)
{
	int rc = create_entry(&c->target, meta, copier_replace(c), NULL, e);

	if (rc >= 0 && S_ISREG(meta->mode))
		c->file = rc;
	return MIN_OF(rc, 0);
}

static int copier_regular(struct copier *c, const struct files_entry *f, struct err *e)
{
	const bool large = f->st.st_size >= LARGE_FILE;
	auto_close int in = files_entry_open(f, e), direct = -1;
	int rc = in < 0 ? in : copier_create(c, &(struct file_meta){.mode = S_IFREG}, e);

	if (rc < 0)
		return rc;
	/* Extents can only be shared within one file system, and the overlay counts as another. */
	if (large && c->o->upper >= 0)
		direct = root_open(c->o->upper, c->path, O_WRONLY);
	rc = tree_copy_content(in, direct >= 0 ? direct : c->file, &f->st, large, c->o->cancel);
	if (rc == -ECANCELED)
		return cancel_check(c->o->cancel, e);
	return rc < 0 ? err_code(e, rc, "cannot write /%.300s", c->path) : 0;
}

/* Links the current file to the earlier copy with the absolute path `first`. */
static int copier_hard_link(const struct copier *c, const char *first, struct err *e)
{
	const char *name;
	auto_free char *dir_path = root_split(first + 1, &name);
	auto_close int dir = root_open(c->o->root, dir_path, O_PATH | O_DIRECTORY);

	if (dir < 0)
		return err_code(e, dir, "cannot link %.200s to %.200s", c->shown, first);
	return create_hard_link(&c->target, &(struct create_target){&tree_rules, dir, name, first},
				copier_replace(c), e);
}

/* Creates a symbolic link, device or FIFO. A socket becomes an empty file, as in BuildKit. */
static int copier_special(struct copier *c, const struct files_entry *f, struct err *e)
{
	char link[PATH_MAX] = "";
	const struct file_meta meta = {.mode = S_ISSOCK(f->st.st_mode) ? S_IFREG : f->st.st_mode,
				       .device = f->st.st_rdev,
				       .link = link};

	if (S_ISLNK(meta.mode) && readlinkat(f->dir, f->name, link, sizeof link - 1) < 0)
		return err_sys(e, "cannot create %.300s", c->shown);
	return copier_create(c, &meta, e);
}

/* Returns whether the current name is a directory, or a link that leads to one. */
static bool copier_finds_directory(const struct copier *c)
{
	auto_close int fd = path_open(c->o->root, c->path, O_PATH | O_DIRECTORY, 0);

	return fd >= 0;
}

static int copier_directory(struct copier *c, const struct files_entry *f, struct err *e)
{
	const struct file_meta meta = file_meta_of(&f->st);
	struct stat old;
	int rc = create_entry(&c->target, &meta, CREATE_EXCLUSIVE, &old, NULL);

	if (rc == -EEXIST) {
		if (!c->o->classic || !*f->path)
			return err_set(e, -ENOTDIR, "cannot copy to non-directory: /%.300s",
				       c->path);
		if (copier_finds_directory(c))
			return 0;
		rc = create_entry(&c->target, &meta, CREATE_REPLACE_FILE, &old, NULL);
	}
	if (rc < 0)
		return err_code(e, rc, "cannot create directory %.300s", c->shown);
	if (!*f->path && !c->o->with_top)
		return 0;
	rc = create_open_dir(&c->target, e);
	if (rc < 0)
		return rc;
	c->file = rc;
	if (!S_ISDIR(old.st_mode) || !f->implied)
		return copier_set_meta(c, f, e);
	return create_set_meta(&c->target, c->file, &meta, META_MODE, e);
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
	linked = S_ISREG(f->st.st_mode) ? tar_links_note(&c->links, &f->st, c->shown) : NULL;
	if (linked)
		return copier_hard_link(c, linked, e);
	rc = S_ISREG(f->st.st_mode) ? copier_regular(c, f, e) : copier_special(c, f, e);
	return rc < 0 ? rc : copier_set_meta(c, f, e);
}

static int copier_leave(void *arg, const struct files_entry *f, struct err *e)
{
	struct copier *c = arg;
	const struct file_meta meta = file_meta_of(&f->st);
	int rc = copier_locate(c, f->path, e);

	return rc < 0 ? rc : create_set_meta(&c->target, -1, &meta, META_TIME, e);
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
	if (existing < 0 && existing != -ENOENT && existing != -ENOTDIR)
		return err_code(e, existing, "cannot open %.300s", o->dest);
	parent = root_split(dest, &name);
	into = into || existing >= 0 || (directory && existing == -ENOENT);
	c->top = root_join(dest, into && !directory ? path_last_name(source) : "");
	if (existing >= 0)
		return 0;
	return root_make_dir(o->root, into ? dest : parent, chmod_new_directory(o->chmod),
			     &o->owner, e);
}

int copier_match(const struct copy_options *o, const struct files_match *m, struct err *e)
{
	auto_copier c = {.o = o, .parent = {o->root, root_open, O_PATH, -1, NULL}, .file = -1};
	int rc = copier_prepare(&c, m->path, S_ISDIR(m->st.st_mode), e);

	return rc < 0 ? rc
		      : files_walk(m, &(struct files_visitor){copier_visit, copier_leave, &c}, e);
}

int copier_document(const struct copy_options *o, const struct plan_file *file, struct err *e)
{
	auto_copier c = {.o = o, .parent = {o->root, root_open, O_PATH, -1, NULL}, .file = -1};
	auto_free char *name = root_clean(file->name);
	const char *content = str_or_empty(file->content);
	const struct file_meta meta = copier_meta(&c, &(struct stat){.st_mode = S_IFREG | 0644});
	int rc = copier_prepare(&c, name, false, e);

	if (rc >= 0)
		rc = copier_locate(&c, "", e);
	if (rc >= 0)
		rc = copier_create(&c, &(struct file_meta){.mode = S_IFREG}, e);
	if (rc < 0)
		return rc;
	rc = file_write_bulk(c.file, content, strlen(content));
	if (rc < 0)
		return err_code(e, rc, "cannot write /%.300s", c.path);
	return create_set_meta(&c.target, c.file, &meta, META_OWNER | META_MODE, e);
}
