/*
 * Streaming a container's files as a tar. See snapshot_tar.h.
 *
 * Each directory is listed in one go. Each file is then opened with O_PATH from the root of its
 * layer, and reopened through that descriptor for reading, so it cannot be swapped in between.
 */
#include "runtime/image/snapshot/snapshot_tar.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/engine.h"
#include "base/limits/image.h"
#include "runtime/image/layer/merged.h"
#include "runtime/image/snapshot/snapshot.h"
#include "runtime/image/store/store_impl.h"
#include "base/tar/tar_out.h"
#include "base/tar/tar_pack.h"
#include "base/tar/tar_walk.h"
#include "runtime/image/layer/tree_impl.h"

#define BLOCK (256u << 10)
#define WHITEOUT ".wh."
#define XATTR_NAMES (64u << 10) /* the kernel's limit for the name list and for a value */

/* A directory whose entries are being written. */
struct dir_level {
	struct merged_names names;
	size_t at;
	size_t path_len;
	struct dir_level *up;
	int depth;
};

struct snapshot_tar {
	struct image_store *store;
	char *container;
	const char *const *mount_points; /* NULL for the merged file system */
	struct snapshot snapshot;
	struct snapshot_layers layers; /* pinned until the tar is closed */
	int roots[MERGED_ROOTS];
	size_t n_roots;
	struct tree below; /* for lookups in the image's layers */
	struct dir_level *dir_level;
	struct tar_links links;
	struct buf path, piece;
	struct tar_out *tar;
	LIST_OF(struct file_xattr) xattrs; /* of the current member; they point into the next two */
	char xattr_names[XATTR_NAMES];
	struct buf xattr_values;
	int file;      /* the file whose content is being written, or -1 */
	uint64_t left; /* bytes of it still to write */
	char *block;
	size_t n_members;
	bool ended;
};

/* ---- Opening ---- */

static int root_open(struct snapshot_tar *t, const char *path, struct err *e)
{
	int fd = open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (fd < 0)
		return err_sys(e, "cannot open the container's layer %s", path);
	t->roots[t->n_roots++] = fd;
	return 0;
}

static int dir_enter(struct snapshot_tar *t, const struct merged_view *view, bool *ret_opaque,
		     struct err *e)
{
	struct dir_level *f = xcalloc(1, sizeof *f);
	int rc;

	f->up = t->dir_level;
	f->depth = f->up ? f->up->depth + 1 : 0;
	f->path_len = t->path.len;
	t->dir_level = f;
	if (f->depth > LIMIT_CHANGES_DEPTH)
		return err_set(e, -ENAMETOOLONG, "a file is more than %d directories deep",
			       LIMIT_CHANGES_DEPTH);
	rc = merged_read(t->roots, view, buf_text(&t->path), t->mount_points != NULL, &f->names,
			 ret_opaque, e);
	return rc;
}

static void dir_leave(struct snapshot_tar *t)
{
	struct dir_level *f = t->dir_level;

	t->dir_level = f->up;
	merged_names_done(&f->names);
	free(f);
}

static int tar_begin(struct snapshot_tar *t, const char *init_layer, struct err *e)
{
	struct merged_view view = {.n = 0};
	int rc = snapshot_layers_keep(t->store, t->container, &t->layers, e);

	if (rc == 0)
		rc = snapshot_get(t->store, t->container, &t->snapshot, e);
	if (rc == 0 && init_layer)
		snapshot_add_init_layer(&t->snapshot.lowers, init_layer);
	if (rc == 0)
		rc = root_open(t, t->snapshot.upper, e);
	for (size_t i = 0; rc == 0 && !t->mount_points && i < t->snapshot.lowers.n; i++)
		rc = root_open(t, t->snapshot.lowers.v[i], e);
	if (rc < 0)
		return rc;
	t->below = (struct tree){.parent.root = t->roots[0], .lowers = &t->snapshot.lowers};
	for (; view.n < t->n_roots; view.n++)
		view.root[view.n] = (unsigned char)view.n;
	return dir_enter(t, &view, NULL, e);
}

int snapshot_tar_open(struct image_store *store, const char *container_id,
		      const char *const *mount_points, const char *init_layer,
		      struct snapshot_tar **ret, struct err *e)
{
	struct snapshot_tar *t = xcalloc(1, sizeof *t);
	int rc;

	t->store = store;
	t->container = xstrdup(container_id);
	t->mount_points = mount_points;
	t->links.max_bytes = LIMIT_LINKED_TEXT;
	t->file = -1;
	t->block = xmalloc(BLOCK);
	buf_init(&t->path, PATH_MAX - 2);
	buf_init(&t->piece, LIMIT_HTTP_STREAM);
	buf_init(&t->xattr_values, LIMIT_HTTP_STREAM);
	t->tar = tar_out_new(&t->piece);
	rc = tar_begin(t, init_layer, e);
	if (rc < 0) {
		snapshot_tar_close(t);
		return rc;
	}
	*ret = t;
	return 0;
}

/* ---- Members ---- */

static int member_write(struct snapshot_tar *t, const struct tar_member *m, struct err *e)
{
	int rc = tar_out_member(t->tar, m, e);

	t->n_members += rc == 0;
	return rc;
}

/* Writes an OCI whiteout for the current path or, with `opaque`, the opaque marker inside it. */
static int write_whiteout(struct snapshot_tar *t, bool opaque, struct err *e)
{
	const char *path = buf_text(&t->path), *slash = strrchr(path, '/');
	size_t dir = slash ? (size_t)(slash - path) + 1 : 0;
	auto_free char *name = opaque ? xasprintf("%s/" WHITEOUT WHITEOUT ".opq", path)
				      : xasprintf("%.*s" WHITEOUT "%s", (int)dir, path, path + dir);

	t->n_members++;
	return tar_out_plain(t->tar, name, "", 0, e);
}

/* Gives `m` the extended attributes that images may have. `fd` must be open for reading. */
static int take_xattrs(struct snapshot_tar *t, int fd, struct tar_member *m, struct err *e)
{
	ssize_t n = flistxattr(fd, t->xattr_names, sizeof t->xattr_names);
	size_t at = 0;

	if (n < 0 && errno != ENOTSUP)
		return err_sys(e, "cannot list the extended attributes of /%.200s",
			       buf_text(&t->path));
	t->xattrs.n = 0;
	buf_reset(&t->xattr_values);
	for (const char *name = t->xattr_names; name - t->xattr_names < n;
	     name += strlen(name) + 1) {
		ssize_t size =
			tree_xattr_allowed(name) ? fgetxattr(fd, name, t->block, XATTR_NAMES) : -1;

		if (size < 0 && tree_xattr_allowed(name) && errno != ENODATA)
			return err_sys(e, "cannot read the attribute %s of /%.200s", name,
				       buf_text(&t->path));
		if (size < 0)
			continue;
		if (buf_add(&t->xattr_values, t->block, (size_t)size) < 0)
			return err_set(e, -EMSGSIZE,
				       "the extended attributes of /%.200s are too large",
				       buf_text(&t->path));
		*LIST_ADD(&t->xattrs) = (struct file_xattr){.name = name, .n = (size_t)size};
	}
	LIST_EACH (x, &t->xattrs) {
		x->value = buf_text(&t->xattr_values) + at;
		at += x->n;
	}
	m->xattrs = t->xattrs.v;
	m->n_xattrs = t->xattrs.n;
	return 0;
}

/* A hard link repeats the attributes, because Docker's chown of the link clears capabilities. */
static int write_file(struct snapshot_tar *t, int path_fd, const struct stat *st,
		      struct tar_member m, struct err *e)
{
	auto_close int fd = -1;
	int rc = 0;

	m.link = tar_links_note(&t->links, st, m.name);
	if (t->links.full)
		return err_set(e, -EMSGSIZE,
			       "too many hard-linked files: at /%.200s their paths exceed %u "
			       "bytes; remove some hard links, or copy the files another way",
			       m.name, LIMIT_LINKED_TEXT);
	if (t->mount_points && st->st_size > LIMIT_LAYER_BYTES)
		return err_set(e, -EMSGSIZE,
			       "file /%.200s exceeds the layer size limit of %lld bytes (holes "
			       "count too): remove it first",
			       buf_text(&t->path), LIMIT_LAYER_BYTES);
	if (S_ISREG(st->st_mode)) {
		fd = tar_reopen(path_fd);
		if (fd < 0)
			return err_code(e, fd, "cannot read file /%s", buf_text(&t->path));
		rc = take_xattrs(t, fd, &m, e);
		m.size = m.link ? 0 : st->st_size;
	}
	if (m.link)
		m.type = TAR_HARDLINK;
	if (rc == 0)
		rc = member_write(t, &m, e);
	if (rc == 0 && m.size > 0) {
		t->file = TAKE_FD(fd);
		t->left = (uint64_t)m.size;
	}
	return rc;
}

static int write_link(struct snapshot_tar *t, int path_fd, struct tar_member m, struct err *e)
{
	char target[PATH_MAX];
	ssize_t n = readlinkat(path_fd, "", target, sizeof target - 1);

	if (n < 0)
		return err_sys(e, "cannot read symbolic link /%s", buf_text(&t->path));
	target[n] = '\0';
	m.link = target;
	return member_write(t, &m, e);
}

/* Returns whether the current path is a mount point that the daemon created and the image lacks. */
static bool is_mount_point(const struct snapshot_tar *t, const struct stat *st)
{
	if (!S_ISDIR(st->st_mode) && !(S_ISREG(st->st_mode) && st->st_size == 0))
		return false;
	for (const char *const *m = t->mount_points; m && *m; m++) {
		if (strcmp(*m, buf_text(&t->path)) == 0) {
			auto_close int fd = tree_lookup_lower(&t->below, *m);

			return fd < 0;
		}
	}
	return false;
}

static int write_dir(struct snapshot_tar *t, int path_fd, const struct merged_name *name,
		     bool quiet, struct tar_member m, struct err *e)
{
	auto_close int fd = tar_reopen(path_fd);
	auto_free char *path = xasprintf("%s/", buf_text(&t->path));
	bool opaque = false;
	int rc = 0;

	if (fd >= 0)
		rc = take_xattrs(t, fd, &m, e);
	m.name = path;
	if (rc == 0 && !quiet)
		rc = member_write(t, &m, e);
	if (rc == 0)
		rc = dir_enter(t, name->below, &opaque, e);
	return rc == 0 && t->mount_points && opaque ? write_whiteout(t, true, e) : rc;
}

static int write_opened(struct snapshot_tar *t, int path_fd, const struct merged_name *name,
			struct err *e)
{
	struct tar_member m;
	struct stat st;
	bool quiet;

	if (fstat(path_fd, &st) < 0)
		return err_sys(e, "cannot stat /%s", buf_text(&t->path));
	quiet = is_mount_point(t, &st);
	/* Skip sockets, mount points, and files whose type changed since the directory was read. */
	if (S_ISDIR(st.st_mode) != (name->below != NULL) || S_ISSOCK(st.st_mode) ||
	    tree_is_whiteout(&st) || (quiet && !name->below))
		return 0;
	m = tar_member_of(buf_text(&t->path), &st);
	if (S_ISDIR(st.st_mode))
		return write_dir(t, path_fd, name, quiet, m, e);
	return S_ISLNK(st.st_mode) ? write_link(t, path_fd, m, e)
				   : write_file(t, path_fd, &st, m, e);
}

static int write_name(struct snapshot_tar *t, const struct merged_name *name, struct err *e)
{
	auto_close int path_fd = -1;

	(void)buf_addf(&t->path, "%s%s", t->path.len ? "/" : "", name->name);
	if (buf_status(&t->path) < 0)
		return err_set(e, -ENAMETOOLONG, "the path of a file is longer than %d bytes",
			       PATH_MAX - 2);
	if (name->whiteout)
		return write_whiteout(t, false, e);
	if (t->mount_points && strncmp(name->name, WHITEOUT, strlen(WHITEOUT)) == 0)
		return err_set(e, -EINVAL,
			       "file /%.200s cannot be stored in an image, because its name marks "
			       "a whiteout: remove or rename it first",
			       buf_text(&t->path));
	path_fd = open_below(t->roots[name->root], buf_text(&t->path), O_PATH);
	/* Skip a file that was removed since the directory was read. */
	if (path_fd == -ENOENT || path_fd == -ENOTDIR || path_fd == -ELOOP)
		return 0;
	if (path_fd < 0)
		return err_code(e, path_fd, "cannot open /%s", buf_text(&t->path));
	return write_opened(t, path_fd, name, e);
}

/* ---- Streaming ---- */

/* Writes exactly the size in the header, and pads with zeros if the file has shrunk. */
static int content_next(struct snapshot_tar *t, struct err *e)
{
	size_t n = (size_t)MIN_OF(t->left, (uint64_t)BLOCK);
	ssize_t got = read(t->file, t->block, n);
	int rc;

	if (got < 0)
		return err_sys(e, "cannot read file /%s", buf_text(&t->path));
	if (got == 0)
		memset(t->block, 0, n);
	else
		n = (size_t)got;
	rc = tar_out_data(t->tar, t->block, n, e);
	t->left -= n;
	if (t->left == 0)
		(void)close(TAKE_FD(t->file));
	return rc;
}

/* Detects that the container was removed, in which case the tar may be missing files. */
static int check_not_removed(struct snapshot_tar *t, struct err *e)
{
	struct stat was, is;

	if (fstat(t->roots[0], &was) < 0 || lstat(t->snapshot.upper, &is) < 0 ||
	    was.st_ino != is.st_ino || was.st_dev != is.st_dev)
		return err_set(e, -ENOENT,
			       "container %s was removed while its files were being read",
			       t->container);
	return 0;
}

static int tar_step(struct snapshot_tar *t, struct err *e)
{
	struct dir_level *f = t->dir_level;
	int rc;

	if (t->file >= 0)
		return content_next(t, e);
	if (!f) {
		t->ended = true;
		rc = check_not_removed(t, e);
		return rc < 0 ? rc : tar_out_end(t->tar, e);
	}
	buf_cut(&t->path, f->path_len);
	if (f->at < f->names.n)
		return write_name(t, &f->names.v[f->at++], e);
	dir_leave(t);
	return 0;
}

int snapshot_tar_next(struct snapshot_tar *t, const struct buf **ret, struct err *e)
{
	int rc = 0;

	buf_reset(&t->piece);
	while (rc == 0 && !t->ended && t->piece.len < LIMIT_HTTP_PIECE)
		rc = tar_step(t, e);
	*ret = &t->piece;
	return rc < 0 ? rc : t->piece.len > 0;
}

size_t snapshot_tar_members(const struct snapshot_tar *t)
{
	return t->n_members;
}

void snapshot_tar_close(struct snapshot_tar *t)
{
	if (!t)
		return;
	while (t->dir_level)
		dir_leave(t);
	tar_links_done(&t->links);
	for (size_t i = 0; i < t->n_roots; i++)
		close(t->roots[i]);
	snapshot_layers_done(&t->layers);
	table_done(&snapshot_table, &t->snapshot);
	fd_close_at(&t->file);
	tar_out_free(t->tar);
	buf_done(&t->path);
	buf_done(&t->piece);
	buf_done(&t->xattr_values);
	free(t->xattrs.v);
	free(t->block);
	free(t->container);
	free(t);
}
