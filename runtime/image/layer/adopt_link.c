/*
 * Creating a layer from the files of others, through hard links or as a copy. See adopt.h.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "base/file.h"
#include "base/tar/tar_walk.h"
#include "runtime/image/layer/adopt.h"
#include "runtime/image/layer/merged.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/times.h"
#include "runtime/image/layer/tree_impl.h"

#define SLICE (16 << 20) /* bytes copied between two checks for cancellation and free space */

struct linking {
	const struct adopt_job *job;
	int roots[MERGED_ROOTS];
	struct tree tree; /* the new layer */
	int root;         /* its directory */
	struct buf path;

	/* Only for a copy. */
	struct times_list times;
	enum layer_copy kind;
	struct tar_links links;
	int64_t size;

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

/* ---- Copying a file ---- */

/* Copies the bytes from `at` to `end`, sharing extents where possible. Returns 0 or -errno. */
static int copy_range(const struct linking *l, int in, int out, off_t at, off_t end)
{
	int rc = lseek(out, at, SEEK_SET) < 0 ? -errno : 0;

	while (rc == 0 && at < end) {
		size_t wanted = (size_t)MIN_OF(end - at, SLICE);
		ssize_t n;

		rc = cancel_check(l->job->cancel, l->e);
		if (rc == 0)
			rc = file_check_space(out, wanted);
		if (rc < 0)
			break;
		n = copy_file_range(in, &at, out, NULL, wanted, 0);
		if (n <= 0)
			n = sendfile(out, in, &at, wanted);
		if (n <= 0)
			rc = n < 0 ? -errno : -EIO;
	}
	return rc;
}

/* Copies a file's content and keeps its holes. Returns 0 or -errno. */
static int copy_content(const struct linking *l, int in, int out, off_t size)
{
	off_t at, end = 0;
	int rc = 0;

	while (rc == 0 && end < size) {
		at = lseek(in, end, SEEK_DATA);
		if (at < 0)
			return errno != ENXIO || ftruncate(out, size) < 0 ? -errno : 0;
		end = lseek(in, at, SEEK_HOLE);
		rc = end < 0 ? -errno : copy_range(l, in, out, at, end);
	}
	return rc;
}

static int copy_regular(struct linking *l, const char *name, const struct stat *st, int to)
{
	const char *path = buf_text(&l->path);
	auto_close int in = tree_open_below(l->roots[0], path, O_RDONLY | O_NOATIME);
	auto_close int out = openat(to, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	const struct tree_meta meta = {.uid = st->st_uid, .gid = st->st_gid, .mode = st->st_mode};
	int rc = out < 0 ? -errno : in < 0 ? in : copy_content(l, in, out, st->st_size);

	if (rc < 0)
		return err_code(l->e, rc, "cannot copy /%s", path);
	l->size += st->st_size;
	/* The owner comes first, because changing it clears capabilities. */
	rc = tree_file_own(path, out, &meta, l->e);
	return rc < 0 ? rc : link_xattrs(l, in, out);
}

/* Copies a symbolic link, a device or a FIFO. Returns 0, or -1 with errno set. */
static int copy_special(struct linking *l, const char *name, const struct stat *st, int to)
{
	char target[PATH_MAX + 1] = "";
	int rc;

	if (!S_ISLNK(st->st_mode))
		rc = mknodat(to, name, st->st_mode & S_IFMT, st->st_rdev);
	else if (readlinkat(l->roots[0], buf_text(&l->path), target, PATH_MAX) < 0)
		rc = -1;
	else
		rc = symlinkat(target, to, name);
	if (rc == 0)
		rc = fchownat(to, name, st->st_uid, st->st_gid, AT_SYMLINK_NOFOLLOW);
	return rc < 0 || S_ISLNK(st->st_mode) ? rc : fchmodat(to, name, st->st_mode & 07777, 0);
}

static int time_set(const struct linking *l, const char *name, struct timespec time, int to)
{
	if (utimensat(to, name, (const struct timespec[]){time, time}, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(l->e, "cannot set the modification time of /%s", buf_text(&l->path));
	return 0;
}

static int copy_file(struct linking *l, const char *name, int to)
{
	const char *path = buf_text(&l->path), *first;
	struct stat st;
	int rc = 0;

	if (fstatat(l->roots[0], path, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(l->e, "cannot stat /%s", path);
	first = tar_links_note(&l->links, &st, path);
	if (!first && S_ISREG(st.st_mode))
		rc = copy_regular(l, name, &st, to);
	else if ((first ? linkat(l->root, first, to, name, 0) : copy_special(l, name, &st, to)) < 0)
		rc = err_sys(l->e, "cannot copy /%s", path);
	return rc < 0 ? rc : time_set(l, name, st.st_mtim, to);
}

/* Returns whether the next entry of the list of times is the current file, or is inside it. */
static bool copy_is_listed(const struct linking *l)
{
	const char *next = l->times.next.path;

	return next && strncmp(next, buf_text(&l->path), l->path.len) == 0 &&
	       (next[l->path.len] == '\0' || next[l->path.len] == '/');
}

/* Gives the current file its time from the list, if it is the next entry. */
static int copy_listed_time(struct linking *l, const char *name, int to)
{
	const struct times_entry *next = &l->times.next;
	const struct timespec tar = {.tv_sec = next->tar_s};
	int rc;

	if (!next->path || strcmp(next->path, buf_text(&l->path)) != 0)
		return 0;
	rc = time_set(l, name, l->kind == LAYER_COPY_TAR ? tar : next->exact, to);
	return rc < 0 ? rc : times_advance(&l->times, l->e);
}

/* ---- The walk ---- */

static int link_content(struct linking *l, const struct merged_view *view, int to);

/* Returns whether the lower layers have a directory at the current path. */
static bool link_has_dir_below(const struct linking *l)
{
	auto_close int below = tree_lookup_lower(&l->tree, buf_text(&l->path));
	struct stat st;

	return below >= 0 && fstat(below, &st) == 0 && S_ISDIR(st.st_mode);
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
	bool opaque =
		link_is_opaque(l, view) || (kind == LAYER_COPY_LISTED && !link_has_dir_below(l));
	int rc = opaque ? tree_set_opaque(to, buf_text(&l->path), l->e) : 0;

	if (opaque && kind == LAYER_COPY_LISTED)
		l->kind = LAYER_COPY_EXACT;
	if (rc == 0)
		rc = link_content(l, name->below, to);
	l->kind = kind;
	return rc;
}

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
	rc = link_dir_content(l, view, name, to);
	/* The attributes come last, because the entries must not inherit a default ACL. */
	if (rc == 0)
		rc = link_xattrs(l, from, to);
	if (rc == 0)
		rc = tree_file_own(buf_text(&l->path), to, &meta, l->e);
	return rc < 0 ? rc : tree_file_end(buf_text(&l->path), TAKE_FD(to), &meta, l->e);
}

static int link_whiteout(struct linking *l, const char *name, int to)
{
	auto_close int below = tree_lookup_lower(&l->tree, buf_text(&l->path));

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
	if (l->kind == LAYER_COPY_LISTED && !copy_is_listed(l))
		return 0;
	if (name->below)
		return link_dir(l, view, name, to);
	if (name->whiteout)
		return link_whiteout(l, name->name, to);
	if (l->times.file)
		return copy_file(l, name->name, to);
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
		if (rc == 0)
			rc = copy_listed_time(l, names.v[i].name, to);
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
	l->root = root;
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
